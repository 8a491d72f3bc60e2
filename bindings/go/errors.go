package kvstore

import "fmt"

// Error is the failure of a call. A write that fails has had no effect, unless the error matches
// [ErrUnknownOutcome].
type Error struct {
	// Code is a code of the HTTP API, such as "quota_exceeded", or of the library.
	Code string
	// Message describes the failure for people.
	Message string
	// IdempotencyKey is set if the outcome is unknown. Repeat the call with [IdempotencyKey] to
	// complete the write, or to learn its result. After [Client.Update], read the key instead.
	IdempotencyKey string

	status        int
	retries       bool // another attempt may succeed
	isWrongServer bool // only another server can help
	cause         error
}

// The kinds of errors, for [errors.Is].
var (
	ErrNotFound         error = &Error{Code: "not_found", Message: "the key does not exist"}
	ErrConditionFailed  error = &Error{Code: "precondition_failed", Message: "the condition does not hold"}
	ErrCompacted        error = &Error{Code: "compacted", Message: "the history has been discarded"}
	ErrLeaseNotFound    error = &Error{Code: "lease_not_found", Message: "the lease has ended"}
	ErrUnavailable      error = &Error{Code: "unavailable", Message: "no server could serve the call in time"}
	ErrUnknownOutcome   error = &Error{Code: "unknown_outcome", Message: "the write may have happened"}
	ErrUnauthenticated  error = &Error{Code: "unauthenticated", Message: "the credential is missing or invalid"}
	ErrPermissionDenied error = &Error{Code: "permission_denied", Message: "the user may not do this"}
	ErrLocked           error = &Error{Code: "locked", Message: "another client holds the lock"}
	ErrClosed           error = &Error{Code: "closed", Message: "closed by the program"}
)

var errTooOld error = &Error{Code: "request_too_old"}

// Error returns the message.
func (e *Error) Error() string { return "kvstore: " + e.Message }

// Is reports whether target is an [Error] of the same kind.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && (other.Code == e.Code || target == ErrUnauthenticated && e.status == 401)
}

// Unwrap returns the error of the context or of the value's source, if that ended the call.
func (e *Error) Unwrap() error { return e.cause }

func errorf(code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func retry(code, message string) *Error { return &Error{Code: code, Message: message, retries: true} }

// The result does not match the kind of err, which would say that nothing has happened.
func unknownOutcome(err error, call *call) error {
	message := err.Error()
	if known, ok := err.(*Error); ok {
		message, err = known.Message, known.cause
	}
	return &Error{Code: "unknown_outcome", Message: "the write may have happened: " + message,
		IdempotencyKey: call.idempotencyKey + revisionMark + decimal(call.revision), cause: err}
}

type wireError struct {
	Code, Message, Committed string
	Retryable                bool
	Hosts                    []struct {
		Address string `json:"api_address"`
	}
}

// mayHaveHappened is about the attempt that got this error.
func (e *wireError) mayHaveHappened() bool {
	return e != nil && e.Committed != "no" && e.Code != "request_too_old"
}
