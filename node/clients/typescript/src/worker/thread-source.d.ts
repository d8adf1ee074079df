/** The code of `thread/main.ts` and its imports. The build writes it with `scripts/embed-thread.mjs`. */
export const THREAD_SOURCE: string;
