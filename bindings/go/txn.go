package kvstore

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// Txn is a transaction. It runs Then if all conditions hold, and Else if not.
type Txn struct {
	If         []Condition
	Then, Else []Op
	// IdempotencyKey replaces the random key. Transactions with the same key take effect once.
	IdempotencyKey string
}

// Condition is a condition of a transaction. The methods of [Key] create them.
type Condition struct{ fields, second map[string]any }

// Operator is that of a comparison.
type Operator struct{ sign string }

// The operators.
var (
	Equal    = Operator{"="}
	NotEqual = Operator{"!="}
	Less     = Operator{"<"}
	Greater  = Operator{">"}
)

// ValueIs is [Key.Value] with an operator that the compiler checks.
func (k Key) ValueIs(o Operator, value []byte) Condition { return k.Value(o.sign, value) }

// VersionIs is [Key.Version] with an operator that the compiler checks.
func (k Key) VersionIs(o Operator, version int64) Condition { return k.Version(o.sign, version) }

// CreateRevisionIs is [Key.CreateRevision] with an operator that the compiler checks.
func (k Key) CreateRevisionIs(o Operator, revision int64) Condition {
	return k.CreateRevision(o.sign, revision)
}

// ModRevisionIs is [Key.ModRevision] with an operator that the compiler checks.
func (k Key) ModRevisionIs(o Operator, revision int64) Condition {
	return k.ModRevision(o.sign, revision)
}

// LeaseIs compares the id of the key's lease, which is 0 without one.
func (k Key) LeaseIs(o Operator, id int64) Condition { return k.compare("lease", o.sign, id) }

// Value compares the key's value. The operator is "=", "!=", "<" or ">".
func (k Key) Value(operator string, value []byte) Condition {
	return k.compare("value", operator, append([]byte{}, value...))
}

// Version compares the key's version, which is 0 for a missing key.
func (k Key) Version(operator string, version int64) Condition {
	return k.compare("version", operator, version)
}

// CreateRevision compares the revision that created the key, which is 0 for a missing key.
func (k Key) CreateRevision(operator string, revision int64) Condition {
	return k.compare("create_revision", operator, revision)
}

// ModRevision compares the revision of the key's last change, which is 0 for a missing key.
func (k Key) ModRevision(operator string, revision int64) Condition {
	return k.compare("mod_revision", operator, revision)
}

// Exists holds if the key exists.
func (k Key) Exists() Condition { return k.Version(">", 0) }

// Absent holds if the key does not exist.
func (k Key) Absent() Condition { return k.Version("=", 0) }

func (k Key) compare(target, operator string, value any) Condition {
	return Condition{fields: map[string]any{"key_base64": []byte(k), "target": target, "op": operator, "value": value}}
}

// Op is an operation of a transaction or a batch.
type Op struct{ fields map[string]any }

func newOp(kind string, keys Keys) Op {
	name, value := keys.selector()
	return Op{map[string]any{"op": kind, name + "_base64": []byte(value)}}
}

// Put stores a value.
func Put(key string, value []byte) Op {
	return newOp("put", Key(key)).with("value", append([]byte{}, value...))
}

// Get reads a key.
func Get(key string) Op { return newOp("get", Key(key)) }

// Delete removes a key.
func Delete(key string) Op { return newOp("delete", Key(key)) }

// List reads the keys with a prefix. Only a transaction accepts it.
func List(prefix string) Op { return newOp("range", Prefix(prefix)) }

// DeletePrefix removes the keys with a prefix. Only a transaction accepts it.
func DeletePrefix(prefix string) Op { return newOp("delete", Prefix(prefix)) }

// WithTTL returns a [Put] whose key is deleted after this time.
func (o Op) WithTTL(ttl time.Duration) Op {
	if ttl == 0 {
		return o
	}
	return o.with("ttl", duration(ttl))
}

// WithLease returns a [Put] whose key is deleted when the lease with this id ends.
func (o Op) WithLease(id int64) Op {
	if id == 0 {
		return o
	}
	return o.with("lease", id)
}

func (o Op) with(name string, value any) Op {
	fields := map[string]any{}
	maps.Copy(fields, o.fields)
	fields[name] = value
	return Op{fields}
}

// Result is the result of one operation.
type Result struct {
	Items      []Item // what a Get or a List found
	Deleted    int    // the number of keys that were removed
	Incomplete bool   // the response had no room for all items or values: read them with the Client
	Err        error  // why this operation of a batch failed
}

// TxnResult is the result of a transaction.
type TxnResult struct {
	Succeeded bool     // all conditions held, so Then ran
	Revision  int64    // the revision after the transaction
	Results   []Result // one for each operation that ran
}

// Txn runs a transaction atomically.
func (c *Client) Txn(ctx context.Context, txn Txn) (TxnResult, error) {
	compares := []any{}
	for _, condition := range txn.If {
		if compares = append(compares, condition.fields); condition.second != nil {
			compares = append(compares, condition.second)
		}
	}
	document := map[string]any{"compares": compares, "then": documents(txn.Then), "else": documents(txn.Else)}
	return c.runOps(ctx, post("/txn", document), slices.Concat(txn.Then, txn.Else), IdempotencyKey(txn.IdempotencyKey))
}

// Batch runs up to 1,000 operations on single keys. Each may fail alone: check Result.Err. The
// only option is [IdempotencyKey].
func (c *Client) Batch(ctx context.Context, ops []Op, options ...WriteOption) ([]Result, error) {
	if len(ops) == 0 {
		return nil, nil
	}
	done, err := c.runOps(ctx, post("/batch", map[string]any{"operations": documents(ops)}), ops, options...)
	return done.Results, err
}

func documents(list []Op) []any {
	result := []any{}
	for _, element := range list {
		result = append(result, element.fields)
	}
	return result
}

type wireResult struct {
	Op              string
	Item            *wireItem
	Items           []*wireItem
	Deleted, Status int
	More, Omitted   bool
	Error           *wireError
}

func (c *Client) runOps(ctx context.Context, call *call, ops []Op, options ...WriteOption) (TxnResult, error) {
	chosen := write("", "", options)
	if len(chosen.query)+len(chosen.header) > 0 {
		return TxnResult{}, invalid("the only option of a batch is IdempotencyKey")
	}
	if slices.ContainsFunc(ops, func(o Op) bool { return o.fields["op"] == "put" || o.fields["op"] == "delete" }) {
		call.idempotencyKey = chosen.idempotencyKey
	}
	var response struct {
		Succeeded any // a number in a batch
		Revision  int64
		Results   []wireResult
	}
	if err := c.run(ctx, call, &response); err != nil {
		return TxnResult{}, err
	}
	done := TxnResult{Succeeded: response.Succeeded == true, Revision: response.Revision}
	for _, result := range response.Results {
		done.Results = append(done.Results, result.of(call))
	}
	return done, nil
}

func (w wireResult) of(call *call) Result {
	result := Result{Deleted: w.Deleted, Incomplete: w.More || w.Omitted}
	for _, item := range append(w.Items, w.Item) {
		if item != nil {
			result.Items = append(result.Items, item.item())
			result.Incomplete = result.Incomplete || item.Value == nil
		}
	}
	if e := w.Error; e != nil && e.Code != "not_found" {
		result.Err = &Error{Code: e.Code, Message: e.Message, status: w.Status}
		if w.Op != "get" && (call.mayHaveHappened || e.Committed != "no") {
			result.Err = unknownOutcome(result.Err, call)
		}
	}
	return result
}

// checkBatch returns a temporary failure of an operation, and notes a standby's refusal.
func (c *call) checkBatch(body []byte) *Error {
	var response struct{ Results []struct{ Error wireError } }
	_ = json.Unmarshal(body, &response) // the caller reports a malformed one
	refusals := 0
	for _, result := range response.Results {
		if result.Error.Retryable {
			return retry("", result.Error.Message)
		}
		if result.Error.Code == "standby" {
			c.batchRefusal, refusals = result.Error.Message, refusals+1
		}
	}
	c.doubt(refusals > 0 && refusals < len(response.Results))
	return nil
}
