// The type checker reads this instead of the vendored code, which has no types.

export function diffArrays<T>(
  before: T[],
  after: T[],
  options: { maxEditLength: number; comparator: (left: T, right: T) => boolean },
): { added: boolean; removed: boolean; value: T[] }[] | undefined;
