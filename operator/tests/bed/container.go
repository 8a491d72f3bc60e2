package bed

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// user is that of the images.
const user = 65532

// ids returns the user of the containers, and the group that owns their volumes.
func (r *podRunner) ids() (uid, gid int) {
	context := r.pod.Spec.SecurityContext
	return int(ptr.Deref(context.RunAsUser, user)), int(ptr.Deref(context.FSGroup, 0))
}

func (r *podRunner) path(name string) string { return filepath.Join(r.Dir, "pods", r.id, name) }

// syncVolumes creates or updates a folder for each volume.
func (r *podRunner) syncVolumes() error {
	uid, gid := r.ids()
	for _, volume := range r.pod.Spec.Volumes {
		dir := r.path("volumes/" + volume.Name)
		check(os.MkdirAll(filepath.Dir(dir), 0o755))
		if source := volume.PersistentVolumeClaim; source != nil {
			var claim corev1.PersistentVolumeClaim
			if err := r.get(source.ClaimName, &claim); err != nil {
				return err
			}
			if os.Symlink(r.VolumePath(&claim), dir) == nil { // it exists from the second call on
				check(errors.Join(os.Chown(dir, 0, gid), os.Chmod(dir, 0o775|os.ModeSetgid)))
			}
			continue
		}
		files, mode, err := r.filesOf(volume)
		if err != nil {
			return err
		}
		check(errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, uid, gid)))
		for name, content := range files {
			if old, _ := os.ReadFile(dir + "/" + name); !bytes.Equal(old, content) {
				check(errors.Join(os.WriteFile(dir+"/.new", content, mode), os.Chown(dir+"/.new", 0, gid), os.Rename(dir+"/.new", dir+"/"+name)))
			}
		}
		for _, entry := range Must(os.ReadDir(dir)) {
			if files[entry.Name()] == nil && volume.EmptyDir == nil {
				check(os.Remove(dir + "/" + entry.Name()))
			}
		}
	}
	return nil
}

func (r *podRunner) get(name string, object client.Object) error {
	return r.Cache.Get(ctx, client.ObjectKey{Namespace: r.pod.Namespace, Name: name}, object)
}

func (r *podRunner) filesOf(volume corev1.Volume) (files map[string][]byte, mode os.FileMode, err error) {
	files, mode = map[string][]byte{}, 0o644
	switch {
	case volume.ConfigMap != nil:
		var source corev1.ConfigMap
		err = r.get(volume.ConfigMap.Name, &source)
		for name, text := range source.Data {
			files[name] = []byte(text)
		}
	case volume.Secret != nil:
		var source corev1.Secret
		err, mode = r.get(volume.Secret.SecretName, &source), os.FileMode(*volume.Secret.DefaultMode)
		if volume.Secret.Items == nil {
			files = source.Data
		}
		for _, item := range volume.Secret.Items {
			files[item.Path] = source.Data[item.Key]
		}
	case volume.Projected != nil: // only service accounts use one
		if len(r.token) == 0 {
			account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: r.pod.Namespace, Name: r.pod.Spec.ServiceAccountName}}
			request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{ExpirationSeconds: new(int64(86400))}}
			err = r.SubResource("token").Create(ctx, account, request)
			r.token = []byte(request.Status.Token)
		}
		files = map[string][]byte{"token": r.token, "ca.crt": r.ca.Cert, "namespace": []byte(r.pod.Namespace)}
	}
	return files, mode, err
}

func (r *podRunner) commandOf(container corev1.Container) *exec.Cmd {
	uid, gid := r.ids()
	program := &exec.Cmd{
		Path: "/usr/bin/env", Dir: "/", Env: []string{"PATH=/image/bin:/usr/bin", "KUBERNETES_SERVICE_HOST=" + r.apiService, "KUBERNETES_SERVICE_PORT=443"},
		SysProcAttr: &syscall.SysProcAttr{Chroot: r.path("root"), Credential: &syscall.Credential{Uid: uint32(uid), Gid: user, Groups: []uint32{uint32(gid)}}},
	}
	references := []string{"$$", "$"}
	for _, variable := range container.Env {
		if variable.ValueFrom != nil {
			variable.Value = r.pod.Name // the only field that is used
		}
		program.Env = append(program.Env, variable.Name+"="+variable.Value)
		references = append(references, "$("+variable.Name+")", variable.Value)
	}
	for _, argument := range slices.Concat([]string{"env"}, container.Command, container.Args) {
		program.Args = append(program.Args, strings.NewReplacer(references...).Replace(argument))
	}
	return program
}

// enter moves the calling thread into the pod's network, and into a mount namespace with the container's files.
func (r *podRunner) enter(container corev1.Container) {
	runtime.LockOSThread() // never unlocked, so the thread ends with its goroutine
	network := Must(os.Open("/run/netns/" + r.id))
	defer network.Close()
	check(errors.Join(unix.Setns(int(network.Fd()), unix.CLONE_NEWNET), unix.Unshare(unix.CLONE_NEWNS)))
	bind := func(source, target string, readOnly bool) {
		if Must(os.Stat(source)).IsDir() {
			check(os.MkdirAll(r.path("root"+target), 0o755))
		} else {
			r.write("pods/"+r.id+"/root"+target, "")
		}
		check(unix.Mount(source, r.path("root"+target), "", unix.MS_BIND, ""))
		if readOnly {
			check(unix.Mount("", r.path("root"+target), "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
		}
	}
	for _, path := range append(Must(filepath.Glob("/lib*")), "/usr", "/proc", "/dev/null", "/dev/urandom") {
		bind(path, path, true)
	}
	bind(r.Images[container.Image], "/image", true)
	for _, mount := range container.VolumeMounts {
		bind(r.path("volumes/"+mount.Name), mount.MountPath, mount.ReadOnly)
	}
}

func (r *podRunner) startContainer(container corev1.Container) <-chan *corev1.ContainerStateTerminated {
	root := "pods/" + r.id + "/root"
	r.write(root+"/etc/hosts", "127.0.0.1 localhost\n")
	r.write(root+"/etc/resolv.conf", "nameserver "+Gateway+"\nsearch "+r.pod.Namespace+".svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n")
	messageFile := r.write(root+container.TerminationMessagePath, "")
	check(os.Chmod(messageFile, 0o666))
	program, started := r.commandOf(container), make(chan error)
	lines := bufio.NewScanner(Must(program.StdoutPipe()))
	program.Stderr = program.Stdout
	go func() {
		r.enter(container)
		started <- program.Start()
	}()
	check(<-started)
	r.process.Store(program.Process)
	exited := make(chan *corev1.ContainerStateTerminated, 1)
	go func() {
		output, last := r.openLog(r.pod.Namespace+"/"+r.pod.Name), ""
		defer output.Close()
		for lines.Scan() {
			last = lines.Text()
			if fatal := r.pod.Annotations[KillAfter]; fatal != "" && strings.Contains(last, fatal) {
				_ = program.Process.Kill()
			}
			fmt.Fprintln(output, last)
		}
		if program.Wait() == nil {
			last = string(Must(os.ReadFile(messageFile)))
		}
		exited <- &corev1.ContainerStateTerminated{ExitCode: int32(program.ProcessState.ExitCode()), Message: last, FinishedAt: metav1.Now()}
	}()
	return exited
}

// The main thread must not enter a pod: it never ends, and /proc/self shows its namespaces.
func init() { runtime.LockOSThread() }
