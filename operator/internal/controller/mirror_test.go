// Goal: a mirror is current only if all its keyspaces are. Method: responses of a standby.
package controller

import (
	"encoding/json"
	"fmt"
	"regexp"
	"testing"

	api "kvstore/operator/api/v1alpha1"
)

func TestMirrorStatus(t *testing.T) {
	const whole = `"role": "standby", "whole": true, `
	for fields, want := range map[string]string{
		whole + `"lag_ms": 200, "cluster_lag_ms": 30000`:                `^30s True Current: the standby follows its source$`,
		whole + `"lag_ms": 200, "cluster_lag_ms": 100`:                  `^200ms True Current`,
		whole + `"cluster_lag_ms": 31000, "report": {"error": "a: no"}`: `^31s False Behind: .*all keyspaces.*: a: no$`,
		whole + `"missing": "a,b"`:                                      `^0s False Copying: .*keyspaces a,b: pod$`,
		whole + `"missing": "a", "cluster_lag_ms": 31000`:               `^31s False Copying: .*keyspaces a:`,
		whole + `"missing": "a", "lag_ms": 31000`:                       `^31s False Behind: .*: pod$`,
		`"role": "standby"`:                                             `^0s True Current: .*only the keyspace default`,
		`"role": "copying"`:                                             `^0s False Copying`,
		`"role": "fenced"`:                                              `^0s False Behind`,
		`"role": "primary", "cluster_lag_ms": 31000`:                    `^ True Primary`,
	} {
		state, mirror := mirrorState{Version: 1}, &api.KvstoreMirror{}
		if err := json.Unmarshal([]byte("{"+fields+"}"), &state); err != nil {
			t.Fatal(err)
		}
		describeMirror(mirror, state, "pod")
		current := mirror.Status.Get(api.Current)
		got := fmt.Sprintf("%s %s %s: %s", mirror.Status.Lag, current.Status, current.Reason, current.Message)
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}
