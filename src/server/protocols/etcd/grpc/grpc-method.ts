import { limits } from '../../../../common/limits.ts';
import type { AllAnswers, Call, Receiver, Stream } from '../calls.ts';
import type { Message } from '../wire/message.ts';
import { services, type Method } from '../wire/services.ts';
import { GrpcCounts, type MethodCounts } from './grpc-counts.ts';

interface Known {
  readonly request: Message;
  readonly response: Message;
  readonly counts: MethodCounts;
  /** See `Method`. */
  readonly waits: boolean;
  readonly ignoresToken: boolean;
  readonly answersEach: boolean;
  readonly onlyReads: ((request: unknown) => boolean) | undefined;
  /** The current value of the setting `etcdRequestBytesMax`. */
  readonly requestBytesMax: () => number;
}

/** A method and its handler. `answer` is null if the method is unimplemented. */
export type GrpcMethod =
  | (Known & {
      readonly streams: false;
      readonly answer: ((request: unknown, call: Call<unknown>) => void) | null;
    })
  | (Known & {
      readonly streams: true;
      readonly answer: ((stream: Stream<unknown>) => Receiver<unknown>) | null;
    });

/** All methods by their paths, `/<service>/<method>`. */
export function grpcMethods(
  answers: AllAnswers,
  counts = new GrpcCounts(),
  requestBytesMax = (): number => limits.etcdRequestBytesMax,
): ReadonlyMap<string, GrpcMethod> {
  const methods = new Map<string, GrpcMethod>();
  for (const [service, all] of Object.entries(services)) {
    const given = answers[service as keyof AllAnswers] as Readonly<Record<string, unknown>> | undefined;
    for (const [
      name,
      { request, response, streams, waits = false, ignoresToken = false, answersEach = false, onlyReads },
    ] of Object.entries<Method>(all)) {
      const method = {
        request,
        response,
        streams,
        waits,
        ignoresToken,
        answersEach,
        onlyReads,
        requestBytesMax,
        counts: counts.add(service, name, streams),
      };
      // The types of both tables guarantee that the handler matches the method.
      methods.set(`/${service}/${name}`, { ...method, answer: given?.[name] ?? null } as GrpcMethod);
    }
  }
  return methods;
}
