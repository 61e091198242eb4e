// The decorator @Atomic() runs a method of a controller in a global transaction.
import { type CallHandler, HttpException, type NestInterceptor, UseInterceptors } from "@nestjs/common";
import { defer, lastValueFrom, type Observable } from "rxjs";
import { MixedError, type Options, run, UnknownError } from "txcoord";

/** Nest would answer these two with the status 500, which a client takes for "nothing has happened". */
function explain(error: unknown): never {
  if (error instanceof UnknownError) throw new HttpException("perhaps done: send it again", 202, { cause: error });
  if (error instanceof MixedError) throw new HttpException("done in part: call the shop", 500, { cause: error });
  throw error;
}

class Transaction implements NestInterceptor {
  constructor(private readonly options: Options) {}

  /** Each try calls the method again.  Nest sends the response after the commit. */
  intercept(_: unknown, next: CallHandler): Observable<unknown> {
    return defer(() => run(() => lastValueFrom(next.handle()), this.options).catch(explain));
  }
}

/** The method must return its response, and not send it through @Res(). */
export function Atomic(options: Options = {}): MethodDecorator & ClassDecorator {
  return UseInterceptors(new Transaction(options));
}
