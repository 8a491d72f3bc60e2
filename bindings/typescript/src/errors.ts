/** A call failed. A write had no effect, unless this is an {@link UnknownOutcomeError}. */
export class KvstoreError extends Error {
  /** @param code A code of the HTTP API, such as "quota_exceeded", or of the library. */
  constructor(message: string, readonly code: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = new.target.name;
  }
}

/** A write was sent, and may or may not take effect. This includes one that was aborted. */
export class UnknownOutcomeError extends KvstoreError {
  /**
   * @param idempotencyKey Repeat the call with it to complete the write, or to learn its result.
   * After `update()`, read the key instead.
   */
  constructor(cause: unknown, readonly idempotencyKey: string) {
    super(`the write may have happened: ${cause instanceof Error ? cause.message : cause}`,
      "unknown_outcome", { cause });
  }
}

/** No server could serve the call before the timeout. */
export class UnavailableError extends KvstoreError {}
/** `ifRevision` or `ifAbsent` does not hold. */
export class ConditionFailedError extends KvstoreError {}
/** The history that the call needs has been discarded. */
export class CompactedError extends KvstoreError {}
/** The lease has expired or was revoked. */
export class LeaseNotFoundError extends KvstoreError {}
/** The credential is missing or invalid. */
export class UnauthenticatedError extends KvstoreError {}
/** The user may not do this. */
export class PermissionDeniedError extends KvstoreError {}
