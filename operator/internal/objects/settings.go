package objects

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	kjson "k8s.io/apimachinery/pkg/util/json"
)

// ReplaceAfter is the time after which a member with an empty volume takes the place of its former self.
const ReplaceAfter = time.Minute

// Settings is the content of a configuration file.
type Settings = map[string]any

// Settings returns the members' configuration, without the list of members.
func (c Cluster) Settings() Settings {
	apis := Settings{
		"0": Settings{"plugin": "api-http", "listen": c.listenAddress(HTTPPort)},
		"1": Settings{"plugin": "api-grpc", "name": "grpc", "listen": c.listenAddress(EtcdPort)},
	}
	settings := Settings{
		"cluster_name": c.Name,
		"bind_address": c.listenAddress(RaftPort),
		"apis":         apis,
		"transport":    Settings{"plugin": "transport-thrift"},
		"auth":         Settings{"required": true},
		"membership":   Settings{"replace_ms": ReplaceAfter.Milliseconds()},
		"tls": Settings{
			"ca_file": secretsPath + "tls/ca.crt", "cert_file": secretsPath + "tls/tls.crt", "key_file": secretsPath + "tls/tls.key",
			"peer_names": []string{c.Host("*")}, "client_names": []string{"spiffe://" + c.Name + userPath + "*"},
		},
	}
	config := c.config()
	for _, key := range slices.Sorted(maps.Keys(config)) {
		set(settings, key, config[key])
	}
	settings["apis"] = []any{apis["0"]}
	if c.Spec.EtcdAPI {
		settings["apis"] = []any{apis["0"], apis["1"]}
	}
	return settings
}

// config is spec.config, with the settings that other fields imply.
func (c Cluster) config() map[string]string {
	config := c.Spec.Config
	if c.Spec.Monitoring != nil {
		config = labels.Merge(labels.Set{"auth.open_metrics": "true"}, config)
	}
	if c.Spec.ServiceAccounts != nil {
		config = labels.Merge(config, labels.Set{"auth.issuers": c.issuers(config["auth.issuers"])})
	}
	if c.usesIPv6() {
		config = labels.Merge(config, labels.Set{"bind_address": c.listenAddress(RaftPort)})
	}
	return config
}

// issuers adds Kubernetes to a JSON list of issuers. The API server has the keys, even if the issuer's URL leads elsewhere.
func (c Cluster) issuers(given string) string {
	var others []any
	if given != "" && kjson.Unmarshal([]byte(given), &others) != nil {
		return given // the check of the settings names the error
	}
	accounts := c.Spec.ServiceAccounts
	return JSON(append(others, Settings{
		"url": accounts.Issuer, "audience": cmp.Or(accounts.Audience, c.Name+"."+c.Namespace),
		"jwks_url": "https://kubernetes.default.svc/openid/v1/jwks",
		"ca_file":  apiAccessPath + "/" + CAKey, "token_file": apiAccessPath + "/token",
	}))
}

// set works like the server's --set: a value that is not JSON is a string.
func set(settings Settings, path, text string) {
	key, rest, isNested := strings.Cut(path, ".")
	if !isNested {
		var value any
		if kjson.Unmarshal([]byte(text), &value) != nil {
			value = text
		}
		settings[key] = value
		return
	}
	inner, ok := settings[key].(Settings)
	if !ok {
		inner = Settings{}
		settings[key] = inner
	}
	set(inner, rest, text)
}

// WithMembers adds the list of members to a file. Only the list of a cluster that is being created lets empty nodes create one.
func (c Cluster) WithMembers(file string, id Identity, voters int32) string {
	var settings Settings
	if kjson.Unmarshal([]byte(file), &settings) != nil || settings == nil {
		return file // no server starts with it
	}
	delete(settings, "initial_members")
	delete(settings, "peers")
	key, list := "peers", []string{}
	if id.IsCreating() {
		key, voters = "initial_members", id.Founders
	}
	for ordinal := range voters {
		pod := c.PodName(Voter, ordinal)
		entry := c.RaftAddress(pod)
		if id.IsCreating() {
			entry = pod + "=" + entry
		}
		list = append(list, entry)
	}
	settings[key] = list
	return JSON(settings)
}

// SettingsHash identifies all that the check of the settings depends on.
func (c Cluster) SettingsHash() string {
	return Hash(c.Spec.Image, c.config(), c.Spec.EtcdAPI, c.Spec.Encryption)
}

// Version identifies all that a pod must restart for. It depends only on what users have set, so a new operator restarts nothing.
func (c Cluster) Version(id Identity) string {
	config := labels.Merge(c.config(), nil)
	maps.DeleteFunc(config, func(key, _ string) bool { return key == "log_level" || strings.HasPrefix(key, "history.") })
	return Hash(c.Spec.Image, config, c.Spec.EtcdAPI, c.Spec.Encryption, c.Spec.PodTemplate, id.Volumes, id.Founders, c.restoreKey(id))
}

// FileOf returns the entry of the ConfigMap that a pod reads. Each version has its own, so an old pod never starts with new settings.
func FileOf(pod metav1.ObjectMeta) string {
	return cmp.Or(pod.Annotations[VersionAnnotation], "kvstore") + ".json"
}

// CheckFile is the entry of the ConfigMap that CheckJob reads.
func (c Cluster) CheckFile() string { return "check-" + c.SettingsHash() + ".json" }
