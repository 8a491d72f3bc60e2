// Goal: the arithmetic agrees with that of Kubernetes. Method: chosen quotas and LimitRanges; operator/tests has real ones.
package quota

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"
)

func parse[T any](t *testing.T, text string) (value T) {
	if err := yaml.UnmarshalStrict([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	return value
}

func TestCheck(t *testing.T) {
	pod := func(class, cpu string) client.Object {
		return parse[*corev1.Pod](t, fmt.Sprintf(`spec: {priorityClassName: %q, containers: [{resources: {requests: {cpu: %s}}}],
  initContainers: [{restartPolicy: Always, resources: {requests: {cpu: 100m}}}]}`, class, cpu))
	}
	claim := parse[*corev1.PersistentVolumeClaim](t, `spec: {storageClassName: fast, resources: {requests: {storage: 10Gi}}}`)
	const full = `{spec: {hard: {pods: 3, cpu: 3300m}}, status: {used: {pods: 3, cpu: 3300m}}}`
	const high = `{spec: {hard: {pods: 0}, scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [high]}]}}}`
	type list = []client.Object
	for _, c := range []struct {
		quota           string
		added, released list
		want            string
	}{
		{full, list{pod("", "1")}, list{pod("", "1")}, "<nil>"},
		{full, list{pod("", "2")}, list{pod("", "1")}, "cpu=1 more"},
		{full, list{pod("", "1")}, nil, "cpu=1100m more"},
		{`{spec: {hard: {pods: 2}}, status: {used: {pods: 3}}}`, list{pod("", "1")}, list{pod("", "1")}, "used: 3, limited: 2"},
		{full, list{claim}, nil, "<nil>"},
		{high, list{pod("high", "1")}, list{pod("", "1")}, "pods=1 more"},
		{high, list{pod("low", "1"), claim}, nil, "<nil>"},
		{`spec: {hard: {fast.storageclass.storage.k8s.io/requests.storage: 15Gi}}`, list{claim, claim}, nil, "storage=20Gi more"},
	} {
		limits := Limits{Quotas: []corev1.ResourceQuota{parse[corev1.ResourceQuota](t, c.quota)}}
		if err := limits.Check(c.added, c.released); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s", c.quota, err, c.want)
		}
	}
}

func TestFit(t *testing.T) {
	wanted := parse[corev1.ResourceRequirements](t, `{requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 1, memory: 2Gi}}`)
	for _, c := range [][3]string{
		{"", "", "limits:{memory:2Gi},requests:{memory:128Mi}"},
		{"requests.cpu: 4", "", "limits:{memory:2Gi},requests:{cpu:100m,memory:128Mi}"},
		{"limits.cpu: 4", "", "limits:{cpu:1,memory:2Gi},requests:{cpu:100m,memory:128Mi}"},
		{"limits.cpu: 4", "default: {cpu: 50m}, defaultRequest: {cpu: 50m}", "limits:{memory:2Gi},requests:{memory:128Mi}"},
		{"", "min: {memory: 256Mi}, max: {memory: 1Gi}", "limits:{memory:1Gi},requests:{memory:256Mi}"},
		{"", "maxLimitRequestRatio: {memory: 1, cpu: 2}", "limits:{cpu:1,memory:2Gi},requests:{cpu:501m,memory:2Gi}"},
	} {
		limits := parse[Limits](t, fmt.Sprintf(`{Quotas: [{spec: {hard: {%s}}}], Ranges: [{spec: {limits: [{type: Container, %s}]}}]}`, c[0], c[1]))
		text, _ := json.Marshal(limits.Fit(wanted))
		if got := strings.ReplaceAll(string(text), `"`, ""); got != "{"+c[2]+"}" {
			t.Errorf("%q: got %s", c, got)
		}
	}
}
