/** Receives the client's warnings and the errors of handlers. `console` and most logging libraries fit. */
export interface Logger {
  warn(message: string): void;
  error(message: string): void;
}

export const consoleLogger: Logger = {
  warn: (message) => console.warn(`taskstore: ${message}`),
  error: (message) => console.error(`taskstore: ${message}`),
};
