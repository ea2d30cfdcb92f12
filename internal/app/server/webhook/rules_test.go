package webhook

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/git"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	testSecret = "sixteen letters!"
	jsonBody   = `{"ref":"refs/heads/main"}`
	formBody   = "payload=%7B%22ref%22%3A%22refs%2Fheads%2Fmain%22%7D"
	// These are from openssl dgst -sha256 -hmac.
	jsonMAC = "a757fe0f1b2f2a7ee21915372830893384a9aa72d55925dee13c3bb76792b960"
	formMAC = "2135c0771ea9fe625858383bde796645c839332c7fcf088b4d160fd5f26ac506"
)

func TestSignatures(t *testing.T) {
	for _, c := range []struct {
		header, value, body string
		valid               bool
	}{
		{"X-Hub-Signature-256", "sha256=" + jsonMAC, jsonBody, true},
		{"X-Hub-Signature-256", "sha256=" + formMAC, formBody, true},
		{"X-Gitea-Signature", jsonMAC, jsonBody, true},
		{"X-Forgejo-Signature", jsonMAC, formBody, true},
		{"X-Forgejo-Signature", jsonMAC, formBody + "&payload=1", false},
		{"X-Gitea-Signature", jsonMAC, jsonBody + "\n", false},
		{"X-Gitea-Signature", jsonMAC[:32], jsonBody, false},
		{"X-Gitea-Signature", jsonMAC + "z", jsonBody, false},
		{"X-Hub-Signature-256", "sha256=", jsonBody, false},
		{"X-Hub-Signature", jsonMAC, jsonBody, false},
		{"X-Gitlab-Token", testSecret, jsonBody, true},
		{"X-Gitlab-Token", testSecret[1:], jsonBody, false},
		{"X-Gitlab-Token", "", jsonBody, false},
		{"X-Gitea-Signature", testSecret, jsonBody, false},
	} {
		assert.Equal(t, c.valid, signed([]byte(testSecret), http.Header{c.header: {c.value}}, []byte(c.body)), "%v", c)
	}
}

func FuzzParsePushYieldsOnlyCommitIDs(f *testing.F) {
	for _, commit := range []string{"HEAD", "abc", strings.Repeat("a", 40), strings.Repeat("-", 40), strings.Repeat("a", 37) + "~10"} {
		f.Add(`{"after":"` + commit + `"}`)
	}
	f.Add(formBody)
	f.Fuzz(func(t *testing.T, body string) {
		push, _ := ParsePush([]byte(body))
		assert.Regexp(t, `^([0-9a-f]{40}|[0-9a-f]{64})?$`, push.Commit)
	})
}

func TestOnlyANewHeadOfTheBranchCounts(t *testing.T) {
	commit := strings.Repeat("a", 40)
	assert.True(t, Push{mainBranch, commit}.moves(mainBranch))
	assert.False(t, Push{"refs/tags/main", commit}.moves(mainBranch))
	assert.False(t, Push{mainBranch, strings.Repeat("0", 40)}.moves(mainBranch))
}

func TestParseHook(t *testing.T) {
	const least = "site=north,runbook=hello,secret-file=f"
	assert.Equal(t, Hook{Site: "north", Runbook: "hello", SecretFile: "f", Action: ActionPlan}, must(ParseHook(least)))
	for _, bad := range []string{"", "site=north,secret-file=f", least + ",action=run", least + ",site=south", least + ",apply", least + ",cluster="} {
		_, err := ParseHook(bad)
		assert.Error(t, err, bad)
	}
}

func TestPlansThatNeedAPerson(t *testing.T) {
	of := func(task engine.TaskPlan) string {
		return NeedsPerson(&engine.Plan{Tasks: []engine.TaskPlan{{}, task}}, nil)
	}
	change := func(c module.Change) string {
		return of(engine.TaskPlan{Hosts: []engine.HostPlan{{}, {Changes: []module.Change{{}, c}}}})
	}
	assert.Contains(t, NeedsPerson(&engine.Plan{Incomplete: []preview.Gap{{File: "job.lua", Line: 3}}}, nil), "job.lua:3")
	assert.Empty(t, change(module.Change{Risk: module.RiskDisruptive}))
	assert.Empty(t, change(module.Change{Predicted: "later", Asks: true}))
	assert.Contains(t, change(module.Change{Risk: module.RiskDestructive}), "cannot be undone")
	assert.Contains(t, change(module.Change{Impact: module.Impact{Permanent: "the removal of an account"}}), "cannot be undone")
	assert.Empty(t, change(module.Change{Impact: module.Impact{Lasting: []string{"the growth of a disk"}}}))
	assert.Contains(t, change(module.Change{Final: "no downgrade"}), "cannot be undone")
	assert.Contains(t, change(module.Change{Predicted: "later"}), "depends on earlier tasks")
	assert.Contains(t, of(engine.TaskPlan{Deferred: "later"}), "not known")
	assert.Contains(t, of(engine.TaskPlan{Hosts: []engine.HostPlan{{Deferred: "later"}}}), "not known")
}

func TestConditionalPlansThatNeedAPerson(t *testing.T) {
	conditional := func(changes ...module.Change) *engine.Plan {
		host := engine.HostPlan{Condition: "if task.conf.changed", Changes: changes}
		return &engine.Plan{Tasks: []engine.TaskPlan{{Step: "site/next", Hosts: []engine.HostPlan{host}}}}
	}
	restart := module.Change{Risk: module.RiskDisruptive}
	assert.Empty(t, NeedsPerson(conditional(), nil))
	assert.Empty(t, NeedsPerson(conditional(restart), nil))
	assert.Contains(t, NeedsPerson(conditional(restart), []string{"site/next"}), "not known")
	assert.Contains(t, NeedsPerson(conditional(module.Change{Action: module.Delete}), nil), "conditional deletion")
	assert.Contains(t, NeedsPerson(conditional(module.Change{Risk: module.RiskDestructive}), nil), "cannot be undone")
	for _, unshown := range []module.Change{{Action: module.Delete}, {Risk: module.RiskDestructive}, {Final: "no downgrade"}} {
		for _, applied := range []*engine.Plan{conditional(), conditional(restart)} {
			assert.False(t, applied.Tasks[0].Hosts[0].Covers([]module.Change{unshown}), "the run must refuse %+v", unshown)
		}
	}
}

func TestReplaysDoNotDisplaceTheLastAppliedCommit(t *testing.T) {
	var all []Delivery
	for i := range maxDeliveries {
		all = append(all, Delivery{Commit: fmt.Sprint(i), State: Superseded})
	}
	applied := Delivery{Commit: "head"}.settled(Started, "")
	all = pruned(append(all, applied))
	assert.Len(t, all, maxDeliveries)
	assert.Contains(t, all, applied)
}

func TestAStartThatWasCutOffIsNotRepeated(t *testing.T) {
	h := must(openHistory(filepath.Join(t.TempDir(), "north.json")))
	require.True(t, must(h.add("head", time.Now())))
	require.NoError(t, h.update(h.list()[0].settled(Starting, "")))
	h = must(openHistory(h.file))
	assert.False(t, must(h.add("head", time.Now())))
	assert.Equal(t, Failed, h.list()[0].State)
}

func TestGitOutputLosesCredentials(t *testing.T) {
	assert.Equal(t, "no access to 'https://git.example.org/x' today", git.Excerpt("no access to 'https://ada:p@ss@git.example.org/x'\ntoday\n"))
}
