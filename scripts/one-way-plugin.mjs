// Lint rules that refuse a second way to retry (src/base/retry.ts) or to replace a file (src/base/replace-file.ts).

const nameOf = ({ callee }) => callee.name ?? callee.property?.name;
const ancestorsOf = ({ parent }) => (parent ? [parent, ...ancestorsOf(parent)] : []);
const isLoop = ({ type }) => /^(For|While|DoWhile)Statement$/.test(type);

/** Whether a node is a handler of errors, or a loop whose body has one. */
const handlesErrors = (node) =>
  node.type === 'CatchClause' ||
  (node.type === 'CallExpression' && nameOf(node) === 'catch') ||
  (isLoop(node) && [node.body.body ?? []].flat().some(({ handler }) => handler));

/** Matches `new Promise((resolve) => setTimeout(resolve, …))`, and the same with the real clock. */
function isSleep({ callee, arguments: [executor] }) {
  const call = executor?.body;
  if (callee.name !== 'Promise' || call?.type !== 'CallExpression') return false;
  return (
    call.callee.name === 'setTimeout' ||
    (call.callee.object?.name === 'nodeClock' && nameOf(call) === 'setTimer')
  );
}

const retry = {
  create(context) {
    const report = (node) =>
      context.report({ node, message: 'use retry, poll, repeat or pause of base/retry.ts' });
    return {
      ImportDeclaration({ source, specifiers }) {
        if (source.value === 'node:timers/promises')
          specifiers.filter(({ imported }) => imported?.name !== 'setImmediate').forEach(report);
      },
      NewExpression(node) {
        if (isSleep(node)) report(node);
      },
      CallExpression(node) {
        if (node.callee.name === 'pause' && ancestorsOf(node).some(handlesErrors))
          context.report({ node, message: 'use retry of base/retry.ts to wait after an error' });
      },
    };
  },
};

/** The functions that overwrite a file in place, and the flags with which they do not. */
const SAFE_FLAGS = new Map([
  ['writeFile', ['a']],
  ['writeFileSync', ['a']],
  ['createWriteStream', ['a', 'wx']],
  ['copyFile', []],
  ['copyFileSync', []],
]);

const replaceFile = {
  create: (context) => ({
    CallExpression(node) {
      const flag = node.arguments.at(-1)?.properties?.find(({ key }) => /^flags?$/.test(key?.name));
      if (SAFE_FLAGS.get(nameOf(node))?.includes(flag?.value.value) === false)
        context.report({
          node,
          message:
            'a failed write would leave a truncated file: use replaceFile or createFile of base/replace-file.ts',
        });
    },
  }),
};

export default { meta: { name: 'one-way' }, rules: { retry, 'replace-file': replaceFile } };
