import { ask } from './http.ts';
import { setOf, type Interface } from './interface.ts';
import type { Subject } from './subject.ts';

interface Schema {
  readonly $ref?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
}

interface Body {
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>;
}

interface Operation {
  readonly operationId: string;
  readonly parameters?: readonly { readonly in: string; readonly name: string }[];
  readonly requestBody?: Body;
  readonly responses: Readonly<Record<string, Body>>;
}

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

/** The names in the OpenAPI document, for every route: operation id, parameters and JSON fields. Descriptions are left out. */
export const openApi: Interface<string> = {
  name: 'openapi',
  users: 'clients that were generated from the OpenAPI document',
  async requests(subject) {
    await subject.reset();
    const { paths } = await documentOf(subject);
    return Object.entries(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method} ${path}`),
    );
  },
  async open(subject) {
    const { paths, components } = await documentOf(subject);
    const pathsIn = (schema: Schema | undefined, path: string): string[] => {
      if (schema === undefined) return [];
      const { $ref, properties = {}, items, oneOf = [], anyOf = [], allOf = [] } = schema;
      if ($ref !== undefined) return pathsIn(components.schemas[$ref.split('/').at(-1) ?? ''], path);
      return [
        ...Object.entries(properties).flatMap(([name, field]) => [
          `${path}.${name}`,
          ...pathsIn(field, `${path}.${name}`),
        ]),
        ...pathsIn(items, `${path}[]`),
        ...[...oneOf, ...anyOf, ...allOf].flatMap((each) => pathsIn(each, path)),
      ];
    };
    const fieldsIn = (body: Body | undefined): object =>
      setOf(pathsIn(body?.content?.['application/json']?.schema, ''));
    return {
      answer(route) {
        const [method = '', path = ''] = route.split(' ');
        const operation = paths[path]?.[method];
        if (operation === undefined) return null;
        const { operationId, parameters = [], requestBody, responses } = operation;
        const successes = Object.entries(responses).filter(([status]) => status.startsWith('2'));
        return {
          operationId,
          parameters: setOf(parameters.map((parameter) => `${parameter.in} ${parameter.name}`)),
          body: fieldsIn(requestBody),
          responses: Object.fromEntries(successes.map(([status, response]) => [status, fieldsIn(response)])),
        };
      },
    };
  },
};

async function documentOf(subject: Subject): Promise<Document> {
  const { body } = await ask(subject.port('http'), { path: '/v1/openapi.json' });
  return JSON.parse(body) as Document;
}
