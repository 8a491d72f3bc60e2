package controller

import (
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	corev1 "k8s.io/api/core/v1"

	"kvstore/operator/internal/objects"
)

// backupTimes is the progress of the keyspace that is furthest behind. Its times are zero unless an active agent has a base of each.
type backupTimes struct {
	keyspace     string
	base, newest time.Time
	firstBase    time.Time // of the first keyspace
	isActive     bool      // an agent has a base of some keyspace
	keysDiffer   bool      // from that of another backup in the location
}

// oldestTimes reads the agents' metrics, because a standby has no status key. An agent of one keyspace calls it "".
func oldestTimes(ctx context.Context, pods []*corev1.Pod, keyspaces []string) (oldest backupTimes) {
	all, keysDiffer := map[string]backupTimes{}, false
	for _, pod := range pods {
		for keyspace, gauges := range readGauges(ctx, pod) {
			keysDiffer = keysDiffer || gauges["kvstore_backup_key_conflict"] != 0
			base := gauges["kvstore_backup_base_timestamp_seconds"]
			if gauges["kvstore_backup_active"] != 0 && base != 0 && base > all[keyspace].base.Unix() {
				all[keyspace] = backupTimes{base: time.Unix(base, 0), newest: time.Unix(max(base, gauges["kvstore_backup_changes_timestamp_seconds"]), 0)}
			}
		}
	}
	for at, keyspace := range keyspaces {
		if at == 0 || all[keyspace].newest.Before(oldest.newest) {
			oldest = all[keyspace]
			oldest.keyspace = keyspace
		}
	}
	oldest.firstBase, oldest.isActive, oldest.keysDiffer = all[keyspaces[0]].base, len(all) > 0, keysDiffer
	return oldest
}

var metricsClient = http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// readGauges returns the values by keyspace and name, or nothing if the pod does not respond.
func readGauges(ctx context.Context, pod *corev1.Pod) map[string]map[string]int64 {
	address := net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(objects.MetricsPort))
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil || pod.Status.PodIP == "" {
		return nil
	}
	response, err := metricsClient.Do(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(io.LimitReader(response.Body, 1<<20))
	if err != nil {
		return nil
	}
	gauges := map[string]map[string]int64{}
	for name, family := range families {
		for _, metric := range family.GetMetric() {
			keyspace := ""
			for _, label := range metric.GetLabel() {
				if label.GetName() == "keyspace" {
					keyspace = label.GetValue()
				}
			}
			if gauges[keyspace] == nil {
				gauges[keyspace] = map[string]int64{}
			}
			gauges[keyspace][name] = int64(metric.GetGauge().GetValue())
		}
	}
	return gauges
}
