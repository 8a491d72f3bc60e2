package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// persistedRequests infers the requests that etcd's own tests read from the WAL. It also counts the
// revisions that only a watch could assign to a request. README.md has the rules.
func (h history) persistedRequests() (log []model.EtcdRequest, fromWatches int, err error) {
	writes, revokes := map[int64][]model.EtcdRequest{}, map[int64][]model.EtcdRequest{}
	failed := map[model.RequestType][]model.EtcdRequest{}
	operations := h.operations()
	state := model.DeterministicModel(model.ModelKeys(operations)).Init().(model.EtcdState)
	apply := func(request model.EtcdRequest) {
		log = append(log, request)
		state, _ = state.Step(request)
	}
	for _, operation := range operations {
		switch request, response := unpack(operation); {
		case response.Error != "":
			failed[request.Type] = append(failed[request.Type], request)
		case request.Type == model.LeaseGrant:
			apply(request) // a grant makes no revision, so all can come first
		case request.Type == model.LeaseRevoke:
			revokes[response.Revision] = append(revokes[response.Revision], request)
		case hasWritten(request, response):
			writes[response.Revision] = append(writes[response.Revision], request)
		}
	}

	// A delete and a revoke can have the same event. Prefer the delete: the lease may be used later.
	unknown := slices.Concat(failed[model.Txn], failed[model.LeaseRevoke])
	events, last := h.events(), report.OperationsMaxRevision(h.reports)
	for revision := int64(2); revision <= last; revision++ {
		seen := events[revision]
		explains := func(request model.EtcdRequest) bool {
			caused := eventsOf(request, state)
			return len(caused) > 0 && (seen == nil || maps.Equal(caused, seen))
		}
		if acknowledged := writes[revision]; len(acknowledged) > 0 {
			apply(acknowledged[0]) // Porcupine rejects a second one
		} else if i := slices.IndexFunc(revokes[revision], explains); i >= 0 {
			apply(revokes[revision][i])
		} else if i := slices.IndexFunc(unknown, explains); i >= 0 && seen != nil {
			apply(unknown[i])
			unknown = slices.Delete(unknown, i, i+1)
			fromWatches++
		}
		if state.Revision != revision {
			return nil, 0, fmt.Errorf("no request explains revision %d, whose events are %v",
				revision, slices.Collect(maps.Keys(seen)))
		}
	}
	// For a failed compaction in the log, the model tries both outcomes.
	return append(log, failed[model.Compact]...), fromWatches, nil
}

func unpack(operation porcupine.Operation) (model.EtcdRequest, model.MaybeEtcdResponse) {
	return operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
}

// hasWritten reports whether the response acknowledges a transaction that made a revision.
func hasWritten(request model.EtcdRequest, response model.MaybeEtcdResponse) bool {
	if response.Txn == nil {
		return false
	}
	branch := request.Txn.OperationsOnSuccess
	if response.Txn.Failure {
		branch = request.Txn.OperationsOnFailure
	}
	for i, step := range branch {
		if step.Type == model.PutOperation || response.Txn.Results[i].Deleted > 0 {
			return true
		}
	}
	return false
}

// operations returns the operations of all clients in the order of their calls.
func (h history) operations() (all []porcupine.Operation) {
	for _, client := range h.reports {
		all = append(all, client.KeyValue...)
	}
	slices.SortFunc(all, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
	return all
}

type eventSet map[model.Event]bool

// events returns the events that any watch has received, by revision.
func (h history) events() map[int64]eventSet {
	events := map[int64]eventSet{}
	for _, client := range h.reports {
		for _, watch := range client.Watch {
			for _, response := range watch.Responses {
				for _, event := range response.Events {
					if events[event.Revision] == nil {
						events[event.Revision] = eventSet{}
					}
					events[event.Revision][event.Event] = true
				}
			}
		}
	}
	return events
}

// eventsOf returns the events that a request would cause in a state.
func eventsOf(request model.EtcdRequest, before model.EtcdState) eventSet {
	after, _ := before.Step(request)
	events := eventSet{}
	for i, key := range after.Keys {
		if value := after.KeyValues[i]; value == nil && before.KeyValues[i] != nil {
			events[model.Event{Type: model.DeleteOperation, Key: key}] = true
		} else if value != nil && value.ModRevision > before.Revision {
			events[model.Event{Type: model.PutOperation, Key: key, Value: value.Value}] = true
		}
	}
	return events
}
