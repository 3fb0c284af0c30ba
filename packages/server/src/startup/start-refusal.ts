/** Thrown when a member cannot or must not start. The message tells the operator what to do. */
export class StartRefusal extends Error {
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.name = "StartRefusal";
    this.code = code;
  }
}
