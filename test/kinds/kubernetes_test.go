package kinds_test

import (
	"encoding/json"
	"flag"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

var recordKubernetes = flag.Bool("record-kubernetes", false, "rewrite testdata/kubernetes with the answers of the real servers")

type kubeStory struct {
	name   string
	hosts  int
	guests string
	play   func(t *testing.T, k *kubeSite)
}

const threeWorkers = "worker1@pve1 worker2@pve2 worker3@pve3"

var kubeStories = []kubeStory{
	{"ordinary pods", 3, threeWorkers, func(t *testing.T, k *kubeSite) {
		k.do("@app cni worker1")
		k.do("@app web worker1")
		k.do("@app cache worker2")
		k.reboot(0)
		k.requireOneAtATime("worker1", "worker2", "worker3")
		require.Equal(t, map[string]string{"worker1": "cni", "worker2": "cni", "worker3": "cni"}, k.stoppedWith)
	}},
	{"live migration", 3, "worker1@pve1 worker2@pve2", func(t *testing.T, k *kubeSite) {
		playKubeRecipe(k, []string{"apply", "rolling_upgrade", "--auto-approve", "-i", k.dir})
	}},
	{"slow pod", 3, threeWorkers, func(t *testing.T, k *kubeSite) {
		k.do("@app slow worker1")
		k.reboot(0, "--limit", "pve1,kube")
		require.Equal(t, map[string]string{"worker1": ""}, k.stoppedWith)
	}},
	{"emptyDir by default", 3, threeWorkers, func(t *testing.T, k *kubeSite) {
		k.do("@app cache worker1")
		k.saveGate(`, delete_emptydir = "true"`, "")
		require.Contains(t, k.reboot(engine.ExitPartly, "--limit", "pve1,kube"), "delete_emptydir")
		require.Equal(t, "cache", k.do("@apps worker1").Stdout)
		require.Empty(t, k.cordoned())
		require.Empty(t, k.lab.Guests().Outages())
	}},
	{"blocking budget", 3, threeWorkers, func(t *testing.T, k *kubeSite) {
		k.do("@app db worker1")
		k.do("@budget db")
		k.saveGate("before {", "before {\nargs = { minutes = \"0.2\" }\n", `drain" }`, "drain\"\n}")
		require.Contains(t, k.reboot(engine.ExitPartly, "--limit", "pve1,kube"), "default/db-budget")
		require.Equal(t, "db", k.do("@apps worker1").Stdout)
		require.Empty(t, k.cordoned())
		require.Empty(t, k.lab.Guests().Outages())
	}},
	{"other names", 3, threeWorkers, func(t *testing.T, k *kubeSite) {
		k.shellOn("pve1", "qm set 201 --name k8s-a")
		k.shellOn("pve2", "qm set 202 --name k8s-b")
		k.shellOn("pve3", "qm set 203 --name Worker3")
		k.reboot(engine.ExitRefused)
		require.Empty(t, k.changes("cordon"))
		k.saveGate(`host = "kube"`, `host = "kube", names = "k8s-a = worker1, 202=worker2"`)
		k.reboot(0)
		k.requireOneAtATime("worker1", "worker2", "worker3")
	}},
	{"cordon of the admin", 3, threeWorkers, func(t *testing.T, k *kubeSite) {
		k.do("cordon worker2")
		k.reboot(engine.ExitRefused)
		require.Empty(t, k.changes("drain"))
		k.reboot(0, k.acceptingGate()...)
		require.Len(t, k.changes("drain"), 3)
		require.Equal(t, []string{"worker2"}, k.cordoned())
	}},
	{"last worker", 3, "worker1@pve1 worker2@pve2 worker3@pve3 cp1@pve3:master", func(t *testing.T, k *kubeSite) {
		k.do("cordon worker2")
		k.do("@ready worker3 False")
		k.reboot(engine.ExitPartly, append(k.acceptingGate(), "--limit", "pve1,kube")...)
		require.Empty(t, k.changes("drain"))
		require.Equal(t, []string{"worker2"}, k.cordoned())
		require.Empty(t, k.lab.Guests().Outages())
	}},
	{"all workers on one host", 3, "worker1@pve1 worker2@pve1", func(t *testing.T, k *kubeSite) {
		const warning = "gets all of them"
		plan := []string{"plan", "rolling_upgrade", "-i", k.dir}
		require.Contains(t, k.expect(0, plan...), warning)
		k.reboot(engine.ExitPartly, "--arg", "tagged={}", "--limit", "pve1,kube")
		require.Empty(t, k.changes("cordon", "drain"))
		k.shellOn("pve1", "qm migrate 202 pve2 --online")
		require.NotContains(t, k.expect(0, plan...), warning)
		k.reboot(0, "--arg", "tagged={}", "--limit", "pve1,kube")
	}},
	{"tainted pool", 3, "worker1@pve1 worker2@pve2", func(t *testing.T, k *kubeSite) {
		k.do("taint nodes --all pool=db:NoSchedule")
		k.reboot(0, "--limit", "pve1,kube")
		k.do("taint nodes worker2 pool=gpu:NoSchedule --overwrite")
		k.reboot(engine.ExitPartly, "--limit", "pve1,kube")
		k.requireOneAtATime("worker1")
	}},
	{"mistakes", 3, threeWorkers, func(t *testing.T, k *kubeSite) {
		k.reboot(engine.ExitFailed, "--limit", "pve1")
		for _, argument := range []string{`names = "worker1=worker2"`, `names = "worker1"`, `minutes = "0"`} {
			k.saveGate(`host = "kube"`, `host = "kube", `+argument)
			k.reboot(engine.ExitRefused)
		}
		require.Empty(t, k.changes("cordon"))
	}},
	{"reboot after the own cordon", 3, "worker1@pve1 worker2@pve1 worker3@pve2", func(t *testing.T, k *kubeSite) {
		k.reboot(0, "--arg", `tagged={worker="leave"}`, "--limit", "pve1,kube")
		require.Equal(t, []string{"cordon worker1", "cordon worker2", "drain worker1", "drain worker2"}, k.changes("cordon", "drain"))
		require.Empty(t, k.cordoned())
	}},
	{"two hosts at a time", 5, "worker1@pve1 worker2@pve2", func(t *testing.T, k *kubeSite) {
		k.reboot(0, "--arg", "tagged={}", "--arg", "max_unavailable=2")
		k.requireOneAtATime("worker1", "worker2")
	}},
	{"starting API server", 3, "cp1@pve1 worker2@pve2 worker3@pve3", func(t *testing.T, k *kubeSite) {
		k.reboot(0, "--limit", "pve1,kube")
		k.requireOneAtATime("cp1")
	}},
	{"API server outside the gate", 3, "cp1@pve1:master worker2@pve2 worker3@pve3", func(t *testing.T, k *kubeSite) {
		k.reboot(0, "--limit", "pve1,pve2,kube")
		require.Contains(t, k.stoppedWith, "cp1")
		k.requireOneAtATime("worker2")
	}},
	{"API server that stays down", 3, "cp1@pve1 worker2@pve2 worker3@pve3", func(t *testing.T, k *kubeSite) {
		k.isDead = true
		k.reboot(engine.ExitPartly, "--limit", "pve1,kube")
		k.isDead = false
		k.expect(0, "release", "pve1", "-i", k.dir)
		k.requireOneAtATime("cp1")
	}},
	{"three control-plane nodes", 3, "cp1@pve1 cp2@pve2 cp3@pve3", func(t *testing.T, k *kubeSite) {
		k.reboot(0)
		k.requireOneAtATime("cp1", "cp2", "cp3")
		var states []string
		for _, c := range k.record {
			if words := strings.Fields(c.Request); words[0] == "@ready" {
				states = append(states, words[2])
			}
		}
		require.Equal(t, strings.Repeat("UnknownTrue", 3), strings.Join(states, ""), "two were down at once")
	}},
	{"node that hangs", 3, "worker1@pve1 worker2@pve2", func(t *testing.T, k *kubeSite) {
		gate := []string{"gate", "kubernetes", "pve1", "-i", k.dir}
		k.do("@let-list-nodes lister")
		k.expect(0, gate...)
		k.do("@hang worker2")
		require.Contains(t, k.expect(engine.ExitRefused, gate...), "worker2 is not ready")
		k.reboot(engine.ExitPartly, append(k.acceptingGate(), "--limit", "pve1,kube")...)
		require.Empty(t, k.changes("cordon"), "no other worker could take the pods")
		k.saveGate(`host = "kube"`, `host = "kube", kubectl = "kubectl --token=lister-token"`)
		require.Contains(t, k.expect(0, gate...), "kube-node-lease")
		k.saveGate()
		k.do("@ready worker2 True")
		k.expect(0, gate...)
	}},
	{"states of the nodes", 3, threeWorkers, func(t *testing.T, k *kubeSite) {
		requireGate := func(want int) { k.expect(want, "gate", "kubernetes", "pve1", "-i", k.dir) }
		requireGate(0)
		for _, token := range []string{"wrong-token", "viewer-token"} {
			k.saveGate(`host = "kube"`, `host = "kube", kubectl = "kubectl --token=`+token+`"`)
			requireGate(engine.ExitRefused)
		}
		k.saveGate()
		for _, change := range []string{"@ready worker2 Unknown", "@ready worker2 False", "delete node worker2", "delete nodes --all"} {
			k.do(change)
			requireGate(engine.ExitRefused)
		}
	}},
}

func playKubeRecipe(k *kubeSite, upgrade []string) {
	k.do("@app web worker1")
	k.expect(0, upgrade...)
	k.requireOneAtATime("worker1", "worker2")
	require.Empty(k.t, k.stoppedWith)
}

func (s kubeStory) run(t *testing.T, server func([]string) kubeCall) (record kubeRecord) {
	synctest.Test(t, func(t *testing.T) {
		k := newKubeSite(t, server, s.hosts, strings.Fields(s.guests)...)
		defer k.close()
		k.saveGate()
		s.play(t, k)
		record = k.record
	})
	return record
}

func TestScenarioKubernetesAsRecorded(t *testing.T) {
	t.Parallel()
	for _, story := range kubeStories {
		t.Run(story.name, func(t *testing.T) {
			t.Parallel()
			story.run(t, replayKube(t, story.name))
		})
	}
}

func TestScenarioKubernetesWithRealServers(t *testing.T) {
	if kubePrograms == nil {
		t.Skip("needs etcd, kube-apiserver, kube-controller-manager, kube-scheduler and kubectl")
	}
	t.Parallel()
	real := startRealKube(t)
	for _, story := range kubeStories {
		t.Run(story.name, func(t *testing.T) {
			record := story.run(t, real.call)
			if !*recordKubernetes {
				return
			}
			text, err := json.MarshalIndent(record, "", "  ")
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(kubeRecordFile(story.name), append(text, '\n'), 0o644))
		})
	}
}
