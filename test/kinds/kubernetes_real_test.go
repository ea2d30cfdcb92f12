package kinds_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

// kubePrograms has the paths of the installed programs. They are looked up before TestMain hides all programs.
var kubePrograms = func() map[string]string {
	paths := map[string]string{}
	for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl"} {
		path, err := exec.LookPath(name)
		if err != nil {
			return nil
		}
		paths[name] = path
	}
	return paths
}()

const (
	kubeToken = "admin-token"
	// kubeBase is the API server of the controllers and of the test's kubelet. It runs in no guest.
	kubeBase     = "base"
	slowPodStop  = 75 * time.Second
	kubePatience = 5 * time.Minute
)

// realKube is a control plane on loopback. The test is the kubelet of all nodes: it writes the status of nodes and pods.
type realKube struct {
	t         *testing.T
	dir, etcd string
	client    *http.Client
	addresses map[string]string // of the API servers, by node
	stops     map[string]func() // of the running processes
	beats     map[string]bool   // whether the kubelet of a node renews its lease
	// requests lead out of simulated time, which stands still until the answer comes.
	requests chan []string
	answers  chan kubeCall
}

func startRealKube(t *testing.T) *realKube {
	k := &realKube{
		t: t, dir: t.TempDir(), etcd: "http://" + freeAddress(t), addresses: map[string]string{}, stops: map[string]func(){}, beats: map[string]bool{},
		client:   &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}},
		requests: make(chan []string), answers: make(chan kubeCall),
	}
	var workers conc.WaitGroup
	t.Cleanup(func() {
		close(k.requests)
		workers.Wait()
		for _, stop := range k.stops {
			stop()
		}
	})
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	k.writeFile("accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	k.writeFile("tokens", kubeToken+",admin,1,system:masters\nviewer-token,viewer,2\nlister-token,lister,3\n")
	require.NoError(t, k.startProcess("etcd", "etcd", "--data-dir=data", "--listen-client-urls="+k.etcd, "--advertise-client-urls="+k.etcd,
		"--listen-peer-urls=http://"+freeAddress(t)))
	require.NoError(t, k.startAPIServer(kubeBase))
	k.writeFile("config", fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "c",
"clusters": [{"name": "c", "cluster": {"server": "https://%s", "insecure-skip-tls-verify": true}}],
"users": [{"name": "c", "user": {"token": %q}}], "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}]}`, k.addresses[kubeBase], kubeToken))
	common := []string{"--kubeconfig=config", "--leader-elect=false", "--secure-port=0"}
	require.NoError(t, k.startProcess("scheduler", "kube-scheduler", common...))
	require.NoError(t, k.startProcess("controllers", "kube-controller-manager", append(common, "--node-monitor-grace-period=1h",
		"--node-startup-grace-period=1h", "--controllers=deployment,replicaset,daemonset,disruption,nodelifecycle")...))
	workers.Go(func() {
		for request := range k.requests {
			k.answers <- k.serve(request)
		}
	})
	ctx := t.Context()
	workers.Go(func() { k.runKubelet(ctx) })
	return k
}

func (k *realKube) call(request []string) kubeCall {
	k.requests <- request
	return <-k.answers
}

func freeAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	return listener.Addr().String()
}

func (k *realKube) writeFile(name, text string) {
	require.NoError(k.t, os.WriteFile(filepath.Join(k.dir, name), []byte(text), 0o600))
}

func (k *realKube) startProcess(name, program string, args ...string) error {
	process := exec.Command(kubePrograms[program], args...)
	process.Dir = k.dir
	if err := process.Start(); err != nil {
		return err
	}
	k.stops[name] = func() {
		_ = process.Process.Signal(syscall.SIGKILL)
		_ = process.Wait()
		delete(k.stops, name)
	}
	return nil
}

func (k *realKube) startAPIServer(node string) error {
	address := freeAddress(k.t)
	k.addresses[node] = address
	_, port, _ := net.SplitHostPort(address)
	err := k.startProcess(node, "kube-apiserver", "--etcd-servers="+k.etcd, "--bind-address=127.0.0.1", "--secure-port="+port,
		"--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none", "--cert-dir=certs", "--token-auth-file=tokens", "--authorization-mode=RBAC",
		"--service-account-issuer=test", "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
		"--service-cluster-ip-range=10.96.0.0/24", "--disable-admission-plugins=ServiceAccount")
	if err != nil {
		return err
	}
	return await(func() error { return k.send(address, "GET", "/readyz", "", nil) })
}

// await repeats a function until it succeeds.
func await(try func() error) error {
	deadline := time.Now().Add(kubePatience)
	for {
		if err := try(); err == nil || time.Now().After(deadline) {
			return err
		}
		<-time.After(100 * time.Millisecond)
	}
}

func (k *realKube) send(address, method, path, body string, answer any) error {
	request, err := http.NewRequest(method, "https://"+address+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+kubeToken)
	request.Header.Set("Content-Type", map[bool]string{true: "application/merge-patch+json", false: "application/json"}[method == "PATCH"])
	response, err := k.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= 300 {
		return errors.Join(err, fmt.Errorf("%s %s: %s", method, path, text))
	}
	if answer == nil {
		return nil
	}
	return json.Unmarshal(text, answer)
}

const (
	kubePods   = "/api/v1/namespaces/default/pods"
	kubeApps   = "/apis/apps/v1/namespaces/default/"
	kubeNodes  = "/api/v1/nodes"
	kubePDBs   = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
	kubeLeases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
)

type kubeObject struct {
	Metadata struct {
		Name              string
		Labels            map[string]string
		DeletionTimestamp *time.Time
	}
	Spec struct {
		NodeName      string
		Unschedulable bool
		Taints        []struct{ Key string }
	}
	Status struct {
		Phase      string
		Conditions []struct{ Status string }
	}
}

func (k *realKube) list(address, path string) ([]kubeObject, error) {
	var all struct{ Items []kubeObject }
	err := k.send(address, "GET", path, "", &all)
	return all.Items, err
}

// runKubelet starts the scheduled pods, and ends the deleted ones. A request that fails is repeated in the next round.
func (k *realKube) runKubelet(ctx context.Context) {
	base, deleted := k.addresses[kubeBase], map[string]time.Time{}
	for ctx.Err() == nil {
		<-time.After(200 * time.Millisecond)
		pods, _ := k.list(base, kubePods)
		for _, pod := range pods {
			name := pod.Metadata.Name
			switch {
			case pod.Metadata.DeletionTimestamp == nil:
				deleted[name] = time.Now()
				if pod.Spec.NodeName != "" && pod.Status.Phase != "Running" {
					_ = k.send(base, "PATCH", kubePods+"/"+name+"/status", `{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}`, nil)
				}
			case pod.Metadata.Labels["app"] != "slow" || time.Since(deleted[name]) > slowPodStop:
				_ = k.send(base, "DELETE", kubePods+"/"+name+"?gracePeriodSeconds=0", "", nil)
			}
		}
	}
}

// serve runs kubectl, or one of the test's own operations, which begin with "@".
func (k *realKube) serve(request []string) kubeCall {
	answer := kubeCall{Request: strings.Join(request, " ")}
	var err error
	if strings.HasPrefix(request[0], "@") {
		answer.Stdout, err = k.operate(request[0], request[1:])
	} else {
		err = errors.Join(k.renewLeases(), k.runKubectl(request, &answer))
	}
	if err == nil && !answer.isRead() {
		err = await(k.checkTaints)
	}
	if err != nil {
		k.t.Errorf("%s: %v", answer.Request, err)
	}
	return answer
}

// renewLeases writes the time of a node whose clock is far off, which must not matter.
func (k *realKube) renewLeases() (err error) {
	for node, beats := range k.beats {
		if beats {
			now := time.Now().Add(-time.Duration(node[len(node)-1]) * time.Minute).UTC().Format("2006-01-02T15:04:05.000000Z")
			err = errors.Join(err, k.send(k.addresses[kubeBase], "PATCH", kubeLeases+"/"+node, fmt.Sprintf(`{"spec": {"renewTime": %q}}`, now), nil))
		}
	}
	return err
}

// runKubectl uses the first control-plane node that runs, as a load balancer would. Without such nodes, it uses the base server.
func (k *realKube) runKubectl(args []string, answer *kubeCall) error {
	address := k.addresses[kubeBase]
	for _, node := range []string{"cp3", "cp2", "cp1"} {
		if k.stops[node] != nil || k.addresses[node] != "" && address == k.addresses[kubeBase] {
			address = k.addresses[node]
		}
	}
	var stdout, stderr bytes.Buffer
	process := exec.Command(kubePrograms["kubectl"], append([]string{"--kubeconfig=config", "--cache-dir=cache", "--server=https://" + address}, args...)...)
	process.Dir, process.Stdout, process.Stderr = k.dir, &stdout, &stderr
	began := time.Now()
	err := process.Run()
	answer.Stdout, answer.Stderr, answer.Exit = stdout.String(), strings.ReplaceAll(stderr.String(), address, "127.0.0.1:6443"), process.ProcessState.ExitCode()
	if !answer.isRead() {
		answer.Seconds = int(time.Since(began).Seconds())
	}
	if _, ran := errors.AsType[*exec.ExitError](err); ran {
		return nil
	}
	return err
}

// checkTaints fails until the controller has given each node the taints of its state.
func (k *realKube) checkTaints() error {
	nodes, err := k.list(k.addresses[kubeBase], kubeNodes)
	for _, node := range nodes {
		has := func(key string) bool {
			return slices.ContainsFunc(node.Spec.Taints, func(taint struct{ Key string }) bool { return taint.Key == "node.kubernetes.io/"+key })
		}
		isReady := node.Status.Conditions[0].Status == "True"
		if has("unschedulable") != node.Spec.Unschedulable || isReady == (has("not-ready") || has("unreachable")) {
			return fmt.Errorf("%s has the taints %v", node.Metadata.Name, node.Spec.Taints)
		}
	}
	return err
}

func (k *realKube) operate(operation string, args []string) (string, error) {
	base := k.addresses[kubeBase]
	switch operation {
	case "@reset":
		return "", k.removeEverything()
	case "@node": // NAME
		return "", k.addNode(args[0])
	case "@ready": // NAME STATUS
		return "", k.setReady(args[0], args[1])
	case "@hang": // NAME; Kubernetes does not notice it yet
		k.beats[args[0]] = false
		<-time.After(17 * time.Second)
		return "", nil
	case "@let-list-nodes": // USER
		const rbac = "/apis/rbac.authorization.k8s.io/v1/"
		role := `{"metadata": {"name": "nodes"}, "rules": [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["list"]}]}`
		binding := fmt.Sprintf(`{"metadata": {"name": "nodes"}, "roleRef": {"kind": "ClusterRole", "name": "nodes"}, "subjects": [{"kind": "User", "name": %q}]}`, args[0])
		return "", errors.Join(k.send(base, "POST", rbac+"clusterroles", role, nil), k.send(base, "POST", rbac+"clusterrolebindings", binding, nil))
	case "@app": // NAME NODE
		return "", k.addApp(args[0], args[1])
	case "@budget": // APP
		budget := fmt.Sprintf(`{"metadata": {"name": "%s-budget"}, "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": %[1]q}}}}`, args[0])
		return "", k.send(base, "POST", kubePDBs, budget, nil)
	case "@apps": // NODE
		pods, err := k.list(base, kubePods+"?fieldSelector=spec.nodeName="+args[0])
		var apps []string
		for _, pod := range pods {
			apps = append(apps, pod.Metadata.Labels["app"])
		}
		return strings.Join(slices.Sorted(slices.Values(apps)), " "), err
	}
	return "", errors.ErrUnsupported
}

func (k *realKube) removeEverything() error {
	clear(k.beats)
	for node := range k.addresses {
		if node == kubeBase {
			continue
		}
		if stop := k.stops[node]; stop != nil {
			stop()
		}
		delete(k.addresses, node)
	}
	return await(func() (err error) {
		for _, path := range []string{kubePDBs, kubeApps + "deployments", kubeApps + "daemonsets", kubeApps + "replicasets", kubeNodes, kubeLeases, kubePods} {
			left, failed := k.list(k.addresses[kubeBase], path)
			if err = errors.Join(err, failed); len(left) > 0 {
				err = errors.Join(errors.New(path+" is not empty"), k.send(k.addresses[kubeBase], "DELETE", path+"?gracePeriodSeconds=0", "", nil))
			}
		}
		return err
	})
}

func isControlPlane(node string) bool { return strings.HasPrefix(node, "cp") }

func (k *realKube) addNode(name string) error {
	taints := ""
	if isControlPlane(name) {
		taints = `{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}`
	}
	node := fmt.Sprintf(`{"metadata": {"name": %q}, "spec": {"taints": [%s]},
"status": {"allocatable": {"pods": "110"}, "conditions": [{"type": "Ready", "status": "True"}]}}`, name, taints)
	lease := fmt.Sprintf(`{"metadata": {"name": %q}, "spec": {"holderIdentity": %[1]q, "leaseDurationSeconds": 40}}`, name)
	base := k.addresses[kubeBase]
	return errors.Join(k.send(base, "POST", kubeNodes, node, nil), k.send(base, "POST", kubeLeases, lease, nil), k.setReady(name, "True"))
}

// setReady also stops or starts the API server of a control-plane node.
func (k *realKube) setReady(node, status string) error {
	k.beats[node] = status != "Unknown"
	if stop := k.stops[node]; stop != nil {
		stop()
	}
	if isControlPlane(node) && status == "True" {
		if err := k.startAPIServer(node); err != nil {
			return err
		}
	}
	patch := fmt.Sprintf(`{"status": {"conditions": [{"type": "Ready", "status": %q}]}}`, status)
	return k.send(k.addresses[kubeBase], "PATCH", kubeNodes+"/"+node+"/status", patch, nil)
}

// addApp runs a pod on a node. The app cni is a DaemonSet, and cache has an emptyDir. A pod of slow takes 75 s to stop.
func (k *realKube) addApp(name, node string) error {
	base, kind, volumes := k.addresses[kubeBase], "deployments", ""
	switch name {
	case "cni":
		kind = "daemonsets"
	case "cache":
		volumes = `{"name": "data", "emptyDir": {}}`
	}
	preference := fmt.Sprintf(`{"weight": 100, "preference": {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [%q]}]}}`, node)
	app := fmt.Sprintf(`{"metadata": {"name": %q}, "spec": {"selector": {"matchLabels": {"app": %[1]q}}, "template": {"metadata": {"labels": {"app": %[1]q}},
"spec": {"containers": [{"name": "c", "image": "none"}], "volumes": [%s], "terminationGracePeriodSeconds": 120,
"affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [%s]}}}}}}`, name, volumes, preference)
	if err := k.send(base, "POST", kubeApps+kind, app, nil); err != nil {
		return err
	}
	return await(func() error {
		pods, err := k.list(base, kubePods+"?labelSelector=app="+name+"&fieldSelector=status.phase=Running,spec.nodeName="+node)
		if len(pods) == 0 {
			return errors.Join(err, errors.New(name+" does not run on "+node))
		}
		return nil
	})
}
