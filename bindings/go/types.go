package kvstore

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"slices"
	"time"
)

// Item is a version of a key.
type Item struct {
	Key            string
	Value          []byte        // nil only after KeysOnly or Upload, and if Result.Incomplete is set
	CreateRevision int64         // the revision that created the key
	ModRevision    int64         // the revision that wrote this version
	Version        int64         // 1 at creation, and one more with each put; 0: the key does not exist
	Lease          int64         // the id of the lease whose end deletes the key, or 0
	TTL            time.Duration // the TTL that the key was put with, or 0
}

// Exists is false for the item of a missing key, as in [Client.Update] and [Client.Observe].
func (i Item) Exists() bool { return i.Version != 0 }

// Change is a put or a deletion of one key.
type Change struct {
	Item               // the new version; after a deletion, only its Key is set
	Deleted  bool      // the change is a deletion
	Revision int64     // the same for all changes of a transaction
	Time     time.Time // when the leader accepted the write; zero if that is unknown
	User     string    // the writer, unless there was none or the user has been deleted
	Expired  bool      // the key was deleted because its lease or TTL ended
	More     bool      // in a watch: further changes of the same revision follow
}

// Keys is a [Key] or a [Prefix].
type Keys interface{ selector() (name, value string) }

// Key is a single key. Its methods create the conditions of transactions.
type Key string

// Prefix stands for all keys that begin with it.
type Prefix string

func (k Key) selector() (string, string)    { return "key", string(k) }
func (p Prefix) selector() (string, string) { return "prefix", string(p) }

func selecting(keys Keys, query url.Values) url.Values {
	query.Set(keys.selector())
	return query
}

// wireItem is an item or a change in the HTTP API.
type wireItem struct {
	Key            string `json:"key"`
	BinaryKey      []byte `json:"key_base64"`
	Value          []byte `json:"value"`
	OmittedBytes   int    `json:"value_bytes"`
	CreateRevision int64  `json:"create_revision"`
	ModRevision    int64  `json:"mod_revision"`
	Version        int64  `json:"version"`
	Lease          int64  `json:"lease"`
	TTL            int64  `json:"ttl_ms"`

	Type     string `json:"type"`
	Revision int64  `json:"revision"`
	Time     int64  `json:"time_ms"`
	User     string `json:"user"`
	Expired  bool   `json:"expired"`
	More     bool   `json:"more"`
}

// scan decodes the value itself, because encoding/json adds 50 % to the CPU time of a large get.
func (w *wireItem) scan(body []byte) bool {
	before, rest, _ := bytes.Cut(body, []byte(`,"value":"`))
	text, after, hasValue := bytes.Cut(rest, []byte(`"`))
	if !hasValue || json.Unmarshal(slices.Concat(before, after), w) != nil {
		return false
	}
	var err error
	w.Value, err = base64.StdEncoding.AppendDecode([]byte{}, text)
	return err == nil
}

func (w *wireItem) item() Item {
	return Item{cmp.Or(w.Key, string(w.BinaryKey)), w.Value, w.CreateRevision, w.ModRevision, w.Version,
		w.Lease, time.Duration(w.TTL) * time.Millisecond}
}

func (w *wireItem) change() Change {
	change := Change{Item: w.item(), Deleted: w.Type == "delete", Revision: w.Revision, User: w.User,
		Expired: w.Expired, More: w.More}
	if w.Time != 0 {
		change.Time = time.UnixMilli(w.Time)
	}
	return change
}
