import type { Node } from '../pages/node.ts';

/** A page that a request has loaded, created or freed. */
export interface PageUse {
  readonly page: number;
  /** Null if the page has been freed. */
  node: Node | null;
  isChanged: boolean;
}

/** Most requests use a few pages, and searching those costs less than filling a `Map`. */
const SEARCHED_MAX = 16;

/** The pages of one collection that a request has in memory. */
export class UsedPages {
  /** In the order of their first use. */
  all: PageUse[] = [];
  #byPage: Map<number, PageUse> | null = null;
  #dropped: Set<number> | null = null;

  find(page: number): PageUse | undefined {
    if (this.#byPage !== null) return this.#byPage.get(page);
    const { all } = this;
    for (let at = all.length - 1; at >= 0; at--) if ((all[at] as PageUse).page === page) return all[at];
    return undefined;
  }

  /** The page must not be in use yet. */
  add(page: number, node: Node | null): PageUse {
    const use = { page, node, isChanged: false };
    if (this.#byPage === null && this.all.length === SEARCHED_MAX) this.#index();
    this.all.push(use);
    this.#byPage?.set(page, use);
    return use;
  }

  /** Whether `dropUnchanged` has ever dropped this page. */
  wasDropped(page: number): boolean {
    return this.#dropped?.has(page) === true;
  }

  dropUnchanged(): void {
    for (const { page, isChanged } of this.all) {
      if (isChanged) continue;
      (this.#dropped ??= new Set()).add(page);
      this.#byPage?.delete(page);
    }
    this.all = this.all.filter(({ isChanged }) => isChanged);
  }

  #index(): void {
    this.#byPage = new Map(this.all.map((use) => [use.page, use]));
  }
}
