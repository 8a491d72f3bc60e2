package controller

import (
	"cmp"
	"context"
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
	var state struct {
		Role    string
		Version int64 // counts the changes of the role
		LagMs   int64 `json:"lag_ms"`
		Report  struct{ Error string }
	}
	if err := s.do(ctx, http.MethodGet, "/mirror", nil, &state); err != nil {
		return err
	}
	status, lag := &mirror.Status, time.Duration(state.LagMs)*time.Millisecond
	status.Role, status.Lag = state.Role, lag.Round(100*time.Millisecond).String()
	_, problem := s.agents(agent)
	switch {
	case state.Version == 0:
		status.Role, status.Lag = "", ""
		status.Set(api.Current, false, "Starting", "the copy has not begun: "+problem)
	case state.Role == "primary":
		status.Lag = ""
		status.Set(api.Current, true, "Primary", "this cluster has taken over")
	case state.Role == "copying":
		status.Set(api.Current, false, "Copying", "waiting for the first base: "+cmp.Or(state.Report.Error, problem))
	case state.Role == "standby" && lag <= lagMax:
		status.Set(api.Current, true, "Current", "the standby follows its source")
	default:
		status.Set(api.Current, false, "Behind", "the standby does not follow its source: "+cmp.Or(state.Report.Error, problem))
	}
	return s.checkRollout(agent)
}
