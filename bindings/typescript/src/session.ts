import { type Call, LOGIN, post, unavailable } from "./call.js";
import { UnauthenticatedError } from "./errors.js";
import type { Secret } from "./options.js";
import { msUntil, pause, until } from "./signals.js";
import type { ClientState } from "./state.js";

/** The credential of a client: a token, or a password and its current session. */
export class Session {
  #login?: Promise<string>;
  #rejectedPassword = "";
  #token = "";
  #renewAt = Infinity;

  /** `send` runs a login request, with failover. */
  constructor(private readonly state: ClientState, private readonly user: string, readonly secret: Secret,
    private readonly send: (login: Call) => Promise<{ token: string; ttl_ms: number }>) {}

  async token(call: Call): Promise<string> {
    if (!this.user) return this.secret.text(1000);
    if (this.#token && performance.now() > this.#renewAt) {
      const { timeoutMs } = this.state.settings;
      this.#renewAt = performance.now() + timeoutMs;
      this.#logIn({ timeoutMs, deadline: this.#renewAt }).catch(() => {}); // a call reports it when the old session has ended
    }
    if (this.#token) return this.#token;
    try {
      return await this.#sharedLogin(call);
    } catch (error) {
      // The file may be about to change. Repeating a wrong password would lock the user out.
      const waits = error instanceof UnauthenticatedError && call.lane && this.state.hasSucceeded && this.secret.followsFile;
      for (; waits && performance.now() < call.deadline!; await pause(2, call.signal)) {
        this.state.checkRunning(call);
        if (this.#token || this.secret.text(0) !== this.#rejectedPassword) return this.#sharedLogin(call);
      }
      throw error;
    }
  }

  /** Returns true if the call's next attempt will have another token. */
  replace(rejected: string, call: Call): boolean {
    if (!this.user) return this.secret.text(0) !== rejected;
    if (this.#token === rejected && !call.hasLoggedInAgain) [this.#token, call.hasLoggedInAgain] = ["", true];
    return this.#token !== rejected;
  }

  /** A login outlasts its caller, or callers with little time would never get a session. */
  async #sharedLogin(call: Call): Promise<string> {
    while (this.#login) {
      try {
        return await until(until(this.#login, AbortSignal.timeout(msUntil(call.deadline!))), call.signal);
      } catch (error) {
        // Another caller's login may have failed in a way that this one outlasts.
        if (error instanceof UnauthenticatedError && this.secret.text(0) === this.#rejectedPassword) throw error;
        this.state.checkRunning(call);
        if (performance.now() >= call.deadline! - 1) throw unavailable(call, "the login did not complete");
      }
    }
    return this.#token || until(this.#login = this.#logIn(call).finally(() => (this.#login = undefined)), call.signal);
  }

  async #logIn({ lane, lingers, timeoutMs, deadline }: Partial<Call>): Promise<string> {
    const password = this.secret.text(0), call = post(LOGIN, { user: this.user, password }, { lane, lingers, timeoutMs, deadline });
    const session = await this.send(call).catch((error) => {
      if (error instanceof UnauthenticatedError) this.#rejectedPassword = password;
      throw error;
    });
    this.#renewAt = call.sent! + session.ttl_ms * 0.75;
    return (this.#token = session.token);
  }
}
