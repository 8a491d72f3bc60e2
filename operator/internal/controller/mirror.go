package controller

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
	"kvstore/operator/internal/objects"
)

func (o *operator) reconcileMirror(ctx context.Context, mirror *api.KvstoreMirror, cluster objects.Cluster) error {
	s, err := o.newSession(ctx, cluster)
	if err != nil {
		return err
	}
	source := &corev1.Secret{}
	if name := string(mirror.Spec.From.TLSSecretName); name != "" {
		if err := o.live.Get(ctx, client.ObjectKey{Namespace: s.Namespace, Name: name}, source); err != nil {
			return err
		}
	}
	if mirror.Spec.From.Etcd {
		if err := o.createClaim(ctx, mirror, s.MirrorClaim(mirror)); err != nil {
			return err
		}
	}
	agent := s.MirrorAgent(mirror, s.Secrets[s.SecretName(objects.Root)], source)
	if s.HasCheckedSpec() {
		if err := ensure(ctx, o, mirror, agent); err != nil {
			return err
		}
	} else if err := o.resumeAgent(ctx, s, agent); err != nil {
		return err
	}
	var state mirrorState
	if err := s.do(ctx, http.MethodGet, "/mirror", nil, &state); err != nil {
		return err
	}
	_, problem := s.agents(agent)
	describeMirror(mirror, state, problem)
	return s.checkRollout(agent)
}

// checkMirrorsBegun returns an error while a change would make a mirror refuse the cluster.
func (o *operator) checkMirrorsBegun(ctx context.Context, s *session) error {
	var mirrors map[string]*api.KvstoreMirror
	if err := list(ctx, o, s.Namespace, nil, &api.KvstoreMirrorList{}, &mirrors); err != nil {
		return err
	}
	for _, mirror := range mirrors {
		if mirror.ClusterName() == s.Name && mirror.Status.Role == "" {
			return fmt.Errorf("the mirror %s must begin first, because it needs an empty cluster", mirror.Name)
		}
	}
	return nil
}

// mirrorState is the response to GET /mirror.
type mirrorState struct {
	Role         string
	Version      int64  // counts the changes of the role
	IsWhole      bool   `json:"whole"`
	LagMs        int64  `json:"lag_ms"`         // of default
	ClusterLagMs int64  `json:"cluster_lag_ms"` // of the other keyspaces and of their list
	Missing      string // the keyspaces without a complete copy
	Report       struct{ Error string }
}

func describeMirror(mirror *api.KvstoreMirror, state mirrorState, podProblem string) {
	status, problem := &mirror.Status, cmp.Or(state.Report.Error, podProblem)
	lag := time.Duration(max(state.LagMs, state.ClusterLagMs)) * time.Millisecond
	status.Role, status.Lag = state.Role, lag.Round(100*time.Millisecond).String()
	switch {
	case state.Version == 0:
		status.Role, status.Lag = "", ""
		status.Set(api.Current, false, "Starting", "the copy has not begun: "+podProblem)
	case state.Role == "primary":
		status.Lag = ""
		status.Set(api.Current, true, "Primary", "this cluster has taken over")
	case state.Role == "copying":
		status.Set(api.Current, false, "Copying", "waiting for the first base: "+problem)
	case state.Role != "standby" || state.LagMs > lagMax.Milliseconds():
		status.Set(api.Current, false, "Behind", "the standby does not follow its source: "+problem)
	case state.Missing != "":
		status.Set(api.Current, false, "Copying", "waiting for the first base of the keyspaces "+state.Missing+": "+problem)
	case lag > lagMax:
		status.Set(api.Current, false, "Behind", "the standby does not follow all keyspaces of its source: "+problem)
	case state.IsWhole || mirror.Spec.From.Etcd:
		status.Set(api.Current, true, "Current", "the standby follows its source")
	default:
		status.Set(api.Current, true, "Current", "the standby follows only the keyspace default of its source")
	}
}
