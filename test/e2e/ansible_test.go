//go:build e2e

package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/test/internal/generator"
	"github.com/stretchr/testify/require"
)

var ansibleCache = flag.String("ansible-cache", "", "a folder that keeps Ansible's result for each playbook and initial state")

// ansibleConfig saves processor time. The SSH masters end with the hosts, and their sockets need a short path.
const ansibleConfig = `[defaults]
inventory = hosts.ini
interpreter_python = /usr/bin/python3
module_compression = ZIP_STORED
timeout = 120
[ssh_connection]
pipelining = true
usetty = false
transfer_method = piped
ssh_args = -F /dev/null -i %[1]s/.ssh/id_ed25519 -o UserKnownHostsFile=%[1]s/.ssh/known_hosts -o ControlMaster=auto -o ControlPersist=10m
control_path_dir = %[2]s
`

// ansibleFailure finds a host with a failed task in the recap of a playbook.
var ansibleFailure = regexp.MustCompile(`failed=[1-9]`)

// ansibleResult is how a playbook has ended.
type ansibleResult struct {
	States map[string]generator.State
	Output string
}

// failed reports whether a host has failed, or a task that keeps going.
func (r ansibleResult) failed(p *generator.Program) bool {
	keepsGoing := func(t *generator.Task) bool { return t.OnFailure == generator.KeepGoing }
	return ansibleFailure.MatchString(r.Output) || slices.ContainsFunc(r.failedTasks(p), keepsGoing)
}

// failedTasks leaves out the tasks whose failure is ignored or rescued.
func (r ansibleResult) failedTasks(p *generator.Program) []*generator.Task {
	var failed []*generator.Task
	for _, section := range strings.Split(r.Output, "TASK [")[1:] {
		name, report, _ := strings.Cut(section, "]")
		hasFailed := strings.Contains(report, "\nfatal: ") || strings.Contains(report, "\nfailed: ")
		if task := p.Task(name); hasFailed && task != nil && !p.Handles(task) {
			failed = append(failed, task)
		}
	}
	return failed
}

// failedBy reports whether a task has failed, or an earlier task that does not keep going.
func (r ansibleResult) failedBy(p *generator.Program, last *generator.Task) bool {
	return slices.ContainsFunc(r.failedTasks(p), func(task *generator.Task) bool {
		isEarlier := slices.Index(p.Tasks, task) < slices.Index(p.Tasks, last)
		return task == last || (isEarlier && task.OnFailure != generator.KeepGoing)
	})
}

func writeSources(t *testing.T, a *admin) {
	t.Helper()
	for path, content := range generator.Sources {
		require.NoError(t, os.MkdirAll(filepath.Dir(a.path(path)), 0o755))
		require.NoError(t, os.WriteFile(a.path(path), []byte(content), 0o644))
	}
}

// newAnsible makes an admin who has Ansible's configuration and inventory.
func newAnsible(t *testing.T, hosts []*host) *admin {
	t.Helper()
	a := newAdmin(t, hosts...)
	inventory := ""
	for _, h := range hosts {
		inventory += fmt.Sprintf("%s ansible_host=%s\n", h.name, h.address)
	}
	writeSources(t, a)
	a.write("hosts.ini", inventory)
	a.write("ansible.cfg", fmt.Sprintf(ansibleConfig, a.home, land.dir))
	return a
}

// askAnsible returns the result of a program's playbook, from the cache if it is there.
func askAnsible(t *testing.T, a *admin, hosts []*host, p *generator.Program) ansibleResult {
	t.Helper()
	playbook, err := p.Playbook()
	require.NoError(t, err)
	if *ansibleCache == "" {
		return runPlaybook(t, a, hosts, p, playbook)
	}
	digest := sha256.Sum256(fmt.Append(nil, playbook, p.Flags(), p.Setup, generator.Inspect, generator.Sources))
	file := filepath.Join(*ansibleCache, fmt.Sprintf("%x.json", digest))
	var result ansibleResult
	if data, err := os.ReadFile(file); err == nil && json.Unmarshal(data, &result) == nil {
		return result
	}
	result = runPlaybook(t, a, hosts, p, playbook)
	data, err := json.Marshal(result)
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(*ansibleCache, 0o755))
	require.NoError(t, os.WriteFile(file, data, 0o644))
	return result
}

func runPlaybook(t *testing.T, a *admin, hosts []*host, p *generator.Program, playbook string) ansibleResult {
	t.Helper()
	resetHosts(hosts, p)
	require.NoError(t, os.WriteFile(a.path("playbook.yml"), []byte(playbook), 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	output, err := a.command(ctx, "ansible-playbook", append(p.Flags(), "playbook.yml")...).CombinedOutput()
	result := ansibleResult{States: inspectHosts(hosts), Output: string(output)}
	require.Contains(t, result.Output, "PLAY RECAP", "%v\n%s", err, playbook)
	require.NotRegexp(t, `unreachable=[1-9]|MODULE FAILURE`, result.Output)
	return result
}

func resetHosts(hosts []*host, p *generator.Program) {
	for _, h := range hosts {
		h.sh(p.Setup[h.name])
	}
}

func inspectHosts(hosts []*host) map[string]generator.State {
	states := map[string]generator.State{}
	for _, h := range hosts {
		states[h.name] = generator.ParseState(h.sh(generator.Inspect))
	}
	return states
}
