// A lint rule for replicated code. ECMAScript lets most functions of Math, and `**`, differ between engines and processors.

// prettier-ignore
const EXACT = new Set(['abs', 'ceil', 'clz32', 'floor', 'fround', 'imul', 'max', 'min', 'PI', 'round', 'sign', 'sqrt', 'trunc']);

const isBigInt = (node) => node.bigint !== undefined || node.callee?.name === 'BigInt';

/** Powers of bigints are exact, and so are constant powers of two such as `2 ** 32`. */
const isExactPower = ({ left, right }) =>
  isBigInt(left) || isBigInt(right) || (left.value === 2 && Number.isInteger(right.value));

const isExactMember = ({ type, computed, property }) =>
  type === 'MemberExpression' && !computed && EXACT.has(property.name);

const only = {
  create(context) {
    const report = (node) =>
      context.report({
        node,
        message: 'replicas can compute different results for this (see scripts/exact-math-plugin.mjs)',
      });
    const checkPower = (node) => {
      if (node.operator.startsWith('**') && !isExactPower(node)) report(node);
    };
    return {
      BinaryExpression: checkPower,
      AssignmentExpression: checkPower,
      Identifier(node) {
        if (node.name === 'Math' && !isExactMember(node.parent)) report(node.parent);
      },
    };
  },
};

export default { meta: { name: 'exact-math' }, rules: { only } };
