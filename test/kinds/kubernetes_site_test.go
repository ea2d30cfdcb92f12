package kinds_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// kubeCall is a call of kubectl, or an operation of the test, with its result.
type kubeCall struct {
	Request string `json:"request"`
	Stdout  string `json:"stdout,omitempty"`
	Stderr  string `json:"stderr,omitempty"`
	Exit    int    `json:"exit,omitempty"`
	Seconds int    `json:"seconds,omitempty"`
}

func (c kubeCall) isRead() bool { return slices.Contains(strings.Fields(c.Request), "get") }

// kubeRecord has the changes in their order. After each change, it has each read once.
type kubeRecord []kubeCall

// findRead looks for a read that follows the last change before an index.
func (r kubeRecord) findRead(request string, from int) (kubeCall, bool) {
	for ; from < len(r) && r[from].isRead(); from++ {
		if r[from].Request == request {
			return r[from], true
		}
	}
	return kubeCall{}, false
}

func kubeRecordFile(name string) string {
	return "testdata/kubernetes/" + strings.ReplaceAll(name, " ", "-") + ".json"
}

// replayKube answers as the real servers did. It fails the test if the changes differ.
func replayKube(t *testing.T, name string) func([]string) kubeCall {
	text, err := os.ReadFile(kubeRecordFile(name))
	require.NoError(t, err)
	var record kubeRecord
	require.NoError(t, json.Unmarshal(text, &record))
	next := 0
	return func(words []string) kubeCall {
		asked := kubeCall{Request: strings.Join(words, " "), Exit: 1}
		if asked.isRead() {
			answer, isRecorded := record.findRead(asked.Request, next)
			assert.True(t, isRecorded, "%s is not recorded after call %d", asked.Request, next)
			return answer
		}
		i := next + slices.IndexFunc(record[next:], func(c kubeCall) bool { return !c.isRead() })
		if i < next || record[i].Request != asked.Request {
			t.Errorf("%s is not the recorded change after call %d", asked.Request, next)
			return asked
		}
		next = i + 1
		return record[i]
	}
}

// kubeBoot is how long after its guest's start a node becomes ready.
const kubeBoot = 90 * time.Second

// kubeSite is a site whose guests are nodes of Kubernetes, and whose host kube has kubectl.
type kubeSite struct {
	*site
	server func([]string) kubeCall
	began  time.Time // as the lab

	mu      sync.Mutex
	nodes   map[int]string // by guest
	isDown  map[int]bool
	isDead  bool // A node that goes down stays down.
	record  kubeRecord
	changed int // the length of the record at its last change
	// stoppedWith has the apps that were on each node when its guest stopped.
	stoppedWith map[string]string
}

// newKubeSite takes guests as "NAME@HOST", which have the tag worker, or "NAME@HOST:TAG". Each is a node with the same name.
func newKubeSite(t *testing.T, server func([]string) kubeCall, hosts int, guests ...string) *kubeSite {
	k := &kubeSite{server: server, began: time.Now(), nodes: map[int]string{}, isDown: map[int]bool{}, stoppedWith: map[string]string{}}
	specs := map[string][]guest.Spec{}
	k.do("@reset")
	for i, text := range guests {
		name, place, _ := strings.Cut(text, "@")
		host, tag, hasTag := strings.Cut(place, ":")
		if !hasTag {
			tag = "worker"
		}
		specs[host] = append(specs[host], guest.Spec{ID: 201 + i, Name: name, Tags: []string{tag}})
		k.nodes[201+i] = name
		k.do("@node " + name)
	}
	k.site = newSiteWithSAN(t, hosts, specs)
	k.lab.Machine("kube").Register("kubectl", k.runKubectl)
	return k
}

func (k *kubeSite) runKubectl(ctx context.Context, p *machine.Proc) int {
	k.followGuests()
	answer := k.do(strings.Join(p.Args(), " "))
	if p.Machine.Sleep(ctx, time.Duration(answer.Seconds)*time.Second) != nil {
		return 1
	}
	io.WriteString(p.Stdout, answer.Stdout)
	io.WriteString(p.Stderr, answer.Stderr)
	return answer.Exit
}

func (k *kubeSite) do(request string) kubeCall {
	k.mu.Lock()
	defer k.mu.Unlock()
	if known, isKnown := k.record.findRead(request, k.changed); isKnown {
		return known
	}
	answer := k.server(strings.Fields(request))
	if k.record = append(k.record, answer); !answer.isRead() {
		k.changed = len(k.record)
	}
	return answer
}

// followGuests tells Kubernetes of the guests that have stopped or finished booting.
func (k *kubeSite) followGuests() {
	for _, id := range slices.Sorted(maps.Keys(k.nodes)) {
		isDown := slices.ContainsFunc(k.lab.Guests().Outages(), func(o guest.Outage) bool {
			isBooting := k.isDead || time.Since(k.began)-o.Start-o.Duration < kubeBoot
			return o.Guest == id && (o.Ongoing || o.Duration > 5*time.Second && isBooting)
		})
		k.mu.Lock()
		wasDown := k.isDown[id]
		k.isDown[id] = isDown
		k.mu.Unlock()
		switch name := k.nodes[id]; {
		case isDown && !wasDown:
			k.stoppedWith[name] = k.do("@apps " + name).Stdout
			k.do("@ready " + name + " Unknown")
		case wasDown && !isDown:
			k.do("@ready " + name + " True")
		}
	}
}

// saveGate writes the manual's gate, after replacing pairs of texts.
func (k *kubeSite) saveGate(replacements ...string) {
	page, err := os.ReadFile("../../docs/guides/recipes.md")
	require.NoError(k.t, err)
	_, recipe, _ := strings.Cut(string(page), "## Drain Kubernetes workers")
	k.write("kubernetes.hcl", strings.NewReplacer(replacements...).Replace(parseRecipe(recipe).steps[0]))
}

// reboot runs rolling_reboot, which shuts the nodes down unless the flags say otherwise.
func (k *kubeSite) reboot(want int, flags ...string) string {
	k.t.Helper()
	k.write("reboot.hcl", `defaults "rolling_reboot" {
  reboot = "always"
  soak   = "0s"
  tagged = { worker = "shutdown", master = "shutdown" }
}`)
	return k.expect(want, append([]string{"apply", "rolling_reboot", "--auto-approve", "-i", k.dir}, flags...)...)
}

// changes lists the calls of kubectl with some verbs, as "cordon worker1".
func (k *kubeSite) changes(verbs ...string) []string {
	var found []string
	for _, c := range k.record {
		if words := strings.Fields(c.Request); slices.Contains(verbs, words[0]) {
			found = append(found, words[0]+" "+words[1])
		}
	}
	return found
}

// cordoned asks Kubernetes for the cordoned nodes.
func (k *kubeSite) cordoned() []string {
	answer := k.do("get nodes --field-selector=spec.unschedulable=true -o name")
	require.Zero(k.t, answer.Exit, answer.Stderr)
	return strings.Fields(strings.ReplaceAll(answer.Stdout, "node/", ""))
}

// requireOneAtATime wants each of the nodes to be drained once, and uncordoned before the next is cordoned.
func (k *kubeSite) requireOneAtATime(nodes ...string) {
	var want, order []string
	for _, change := range k.changes("drain") {
		node := strings.Fields(change)[1]
		order = append(order, node)
		want = append(want, "cordon "+node, change, "uncordon "+node)
	}
	require.ElementsMatch(k.t, nodes, order)
	require.Equal(k.t, want, k.changes("cordon", "drain", "uncordon"))
	require.Empty(k.t, k.cordoned())
	require.Empty(k.t, k.shellOn("kube", "ls -A /root | grep pxrun-cordon || true"))
}

// acceptingGate accepts the closed gate on all hosts.
func (k *kubeSite) acceptingGate() []string {
	return lists.Map(k.runningNodes(), func(node string) string { return fmt.Sprintf("--accept=gate:%s:kubernetes", node) })
}

// newSiteWithSAN runs VMs with disks on the storage san, which the host kube serves.
func newSiteWithSAN(t *testing.T, hosts int, guests map[string][]guest.Spec) *site {
	kube := lab.HostSpec{Name: "kube", Address: "192.0.2.50", Exports: []storage.Export{{Kind: "nfs", Name: "/srv/san"}}}
	for _, specs := range guests {
		for i := range specs {
			specs[i].Running, specs[i].Disks = true, []guest.Disk{{Storage: "san", SizeGiB: 1}}
		}
	}
	s := newSiteWith(t, 0, hosts, func(_ *lab.Spec, formed *lab.Formed) {
		formed.Files = map[string]string{"storage.cfg": "nfs: san\n\texport /srv/san\n\tpath /mnt/pve/san\n\tserver 192.0.2.50\n\tcontent images\n"}
		formed.Guests = guests
	}, kube)
	s.trust(s.lab.Spec().Hosts...)
	s.inventory += fmt.Sprintf("host \"kube\" {\naddress = %q\nssh { identity_file = %q }\n}\n", kube.Address, s.key())
	s.prepareUpgrades()
	s.offerUpdates("kernel")
	return s
}
