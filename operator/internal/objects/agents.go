package objects

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	api "kvstore/operator/api/v1alpha1"
)

const (
	// AgentLabel has the name of a pod's Deployment.
	AgentLabel = api.Group + "/agent"
	claimLabel = api.Group + "/backup-claim"
	// MetricsPort is that of the agents.
	MetricsPort = 8091
)

// backupPod runs "kvstore-client backup VERB".
func (c Cluster) backupPod(verb string, at api.Location, key api.Name, readOnly bool) *pod {
	p := c.newPod(verb, "kvstore-client", "backup", verb)
	if key != "" {
		p.env("KVSTORE_BACKUP_KEY_FILE", p.mountKey("backup", key))
	}
	if at.Rclone != nil {
		p.main.Image, p.Spec.ServiceAccountName = at.Rclone.Image, string(at.Rclone.ServiceAccountName)
		p.env("KVSTORE_BACKUP", "rclone:"+strings.ReplaceAll(at.Rclone.Path, "$", "$$"))
		p.env("RCLONE_CONFIG", p.mountSecret("rclone", string(at.Rclone.SecretName))+"/rclone.conf")
		return p
	}
	p.env("KVSTORE_BACKUP", p.mountClaim("backups", string(at.ClaimName), readOnly)+"/kvstore")
	if slices.Contains(c.SharedClaims, string(at.ClaimName)) {
		return p
	}
	// Most volumes attach to one host at a time. The scheduler exempts the first pod from this rule.
	p.Labels[claimLabel] = Hash(at.ClaimName)
	p.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{
			LabelSelector: &metav1.LabelSelector{MatchLabels: map[string]string{claimLabel: p.Labels[claimLabel]}}, TopologyKey: corev1.LabelHostname,
		}},
	}}
	return p
}

// selectKeyspace names all keyspaces explicitly, because the client of an older image would take only default.
func (p *pod) selectKeyspace(only api.KeyspaceName) {
	if p.flag("all-keyspaces", only == ""); only != "" {
		p.env("KVSTORE_KEYSPACE", string(only))
	}
}

// allowPlaintext sets a variable, because the client of an older image would refuse the flag.
func (p *pod) allowPlaintext(isAllowed bool) {
	if isAllowed {
		p.env("KVSTORE_ALLOW_PLAINTEXT", "true")
	}
}

// agent restarts when its Secrets change, because the client reads them only once.
func (c Cluster) agent(owner client.Object, component string, p *pod, secrets ...*corev1.Secret) *appsv1.Deployment {
	name := owner.GetName() + "-" + component
	p.Labels[ComponentLabel], p.Labels[AgentLabel] = component, name
	var certificates []any
	for _, secret := range secrets {
		pair, cas := Credentials(secret)
		certificates = append(certificates, pair.Cert, cas)
	}
	p.Annotations[api.Group+"/certificates"] = Hash(certificates...)
	p.flag("metrics", c.listenAddress(MetricsPort))
	p.main.Ports = []corev1.ContainerPort{{Name: "metrics", ContainerPort: MetricsPort}}
	return &appsv1.Deployment{ObjectMeta: c.Owned(owner, name), Spec: appsv1.DeploymentSpec{
		Selector: &metav1.LabelSelector{MatchLabels: map[string]string{AgentLabel: name}}, Template: p.PodTemplateSpec,
		MinReadySeconds: 10, // an agent that exits at once must not replace one that works
	}}
}

// BackupAgent stores bases and changes. With rclone, a second agent stands by.
func (c Cluster) BackupAgent(backup *api.KvstoreBackup, keep string, user *corev1.Secret) *appsv1.Deployment {
	spec := backup.Spec
	p := c.backupPod("run", spec.To, spec.KeySecretName, false)
	p.env("KVSTORE_SERVER", c.URL())
	p.env("KVSTORE_TLS", p.mountUser("user", c.SecretName(Backup)))
	p.flag("name", backup.Name)
	p.flag("base", spec.Base)
	p.flag("changes", spec.Changes)
	p.flag("keep", keep)
	p.selectKeyspace(spec.OnlyKeyspace())
	p.allowPlaintext(spec.AllowPlaintext)
	p.flag("replaces", spec.Replaces)
	agent := c.agent(backup, "backup", p, user)
	if spec.To.Rclone != nil {
		agent.Spec.Replicas = new(int32(2))
	}
	return agent
}

// BackupClaim has no owner, and the default storage class.
func (c Cluster) BackupClaim(backup *api.KvstoreBackup) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: c.Kept(string(backup.Spec.To.ClaimName)), Spec: claimSpec(*backup.Spec.ClaimSize, nil)}
}

// VerifyJob restores the backup of a cluster on its schedule, and compares every key.
func (c Cluster) VerifyJob(backup *api.KvstoreBackup) *batchv1.CronJob {
	p := c.backupPod("verify", backup.Spec.To, backup.Spec.KeySecretName, false)
	p.main.Args = append(p.main.Args, "--restore", "--cluster="+backup.Status.ClusterID)
	p.selectKeyspace(backup.Spec.OnlyKeyspace())
	// The label ties a result to what was verified.
	subject := []any{backup.UID, backup.Spec.To, backup.Spec.KeySecretName, backup.Status.ClusterID}
	if backup.Spec.OnlyKeyspace() == "" {
		subject = append(subject, true)
	}
	metadata := metav1.ObjectMeta{Labels: c.Selector("verify")}
	metadata.Labels[AgentLabel] = Hash(subject...)
	return &batchv1.CronJob{ObjectMeta: c.Owned(backup, backup.Name+"-verify"), Spec: batchv1.CronJobSpec{
		Schedule: backup.Spec.VerifySchedule, ConcurrencyPolicy: batchv1.ForbidConcurrent,
		JobTemplate: batchv1.JobTemplateSpec{ObjectMeta: metadata, Spec: p.jobSpec(1)},
	}}
}

// ListJob leaves the periods of a backup in its termination message. Another salt runs it again.
func (c Cluster) ListJob(owner client.Object, from *api.BackupSource, salt any) *batchv1.Job {
	p := c.backupPod("list", from.Location, "", true)
	p.flag("cluster", from.ClusterID)
	p.flag("keyspace", from.Keyspace)
	p.flag("periods-file", corev1.TerminationMessagePathDefault)
	return c.job(owner, p, salt)
}

// MirrorClaim has no owner, because its snapshots may be the only copy of writes. A standby's member needs four times the data, and so
// do three snapshots and the next one.
func (c Cluster) MirrorClaim(mirror *api.KvstoreMirror) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: c.Kept(mirror.Name + "-mirror"), Spec: claimSpec(*c.Spec.Storage.Size, c.Spec.Storage.ClassName)}
}

// MirrorAgent never gets --force, so it refuses a cluster with other data.
func (c Cluster) MirrorAgent(mirror *api.KvstoreMirror, root, source *corev1.Secret) *appsv1.Deployment {
	from := mirror.Spec.From
	p := c.newPod("mirror", "kvstore-client", "mirror", "run", "--to="+c.URL())
	p.flag("to-tls", p.mountUser("to", c.SecretName(Root)))
	if servers := strings.Join(from.Servers, ","); from.Etcd {
		p.flag("from-etcd", servers)
		p.env("KVSTORE_MIRROR_KEEP_DIR", p.mountClaim("kept", c.MirrorClaim(mirror).Name, false))
		// The mirror saves the standby before a new base, and refuses to do that in plaintext.
		if c.Spec.Encryption != nil {
			p.env("KVSTORE_MIRROR_KEY_FILE", p.mountKey("encryption", c.Spec.Encryption.SecretName))
		}
	} else {
		p.flag("from", servers)
	}
	if from.TLSSecretName != "" {
		p.flag("from-tls", p.mountUser("from", string(from.TLSSecretName)))
	}
	p.allowPlaintext(mirror.Spec.AllowPlaintext)
	agent := c.agent(mirror, "mirror", p, root, source)
	// The old pod stops first, because a second mirror exits, and the volume attaches to one host. Recreate would wait for a lost host.
	agent.Spec.Strategy.RollingUpdate = &appsv1.RollingUpdateDeployment{MaxSurge: new(intstr.FromInt32(0)), MaxUnavailable: new(intstr.FromInt32(1))}
	return agent
}
