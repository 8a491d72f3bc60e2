// Goal: only a keyspace that no user has chosen is removed from a backup. Method: objects as each tool leaves them.
package controller

import (
	"testing"

	"k8s.io/apimachinery/pkg/util/yaml"

	api "kvstore/operator/api/v1alpha1"
)

func TestDefaultedKeyspace(t *testing.T) {
	const (
		created     = `managedFields: [{operation: Update, fieldsV1: {"f:spec": {"f:keyspace": {}}}}]`
		lastApplied = created + ", annotations: {kubectl.kubernetes.io/last-applied-configuration: "
		old, unseen = "observedGeneration: 1", "observedGeneration: -1"
	)
	for _, c := range []struct {
		metadata, status string
		isDefaulted      bool
	}{
		{created, old, true},
		{created, unseen, false},
		{created, old + ", scope: all keyspaces", false},
		{lastApplied + `'{"spec": {"cluster": "kv"}}'}`, unseen, true},
		{lastApplied + `'{"spec": {"keyspace": "default"}}'}`, old, false},
		{`managedFields: [{operation: Apply, fieldsV1: {"f:spec": {"f:cluster": {}}}}]`, unseen, true},
		{`managedFields: [{operation: Apply, fieldsV1: {"f:spec": {"f:keyspace": {}}}}]`, old, false},
	} {
		var backup api.KvstoreBackup
		if err := yaml.Unmarshal([]byte("{metadata: {"+c.metadata+"}, spec: {keyspace: default}, status: {"+c.status+"}}"), &backup); err != nil {
			t.Fatal(err)
		}
		if hasDefaultedKeyspace(&backup) != c.isDefaulted {
			t.Errorf("wrong for %+v", c)
		}
	}
}
