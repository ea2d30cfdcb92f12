package runbooks_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/testkit/advicekit"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

const oneNodeCluster = `
cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
}
`

// upgradeSteps builds the built-in rolling_upgrade for a site with the given blocks.
func upgradeSteps(t *testing.T, blocks string, o runbooks.Options) []engine.Step {
	t.Helper()
	o.Modules = module.NewRegistry(modules.All()...)
	o.Runbook = "rolling_upgrade"
	return stepsOf(t, oneNodeCluster+blocks, o)
}

func stepsOf(t *testing.T, text string, o runbooks.Options) []engine.Step {
	t.Helper()
	doc, problems := load(t, text, o)
	require.False(t, problems.HasErrors(), "%v", problems)
	rb, problems := doc.Runbook(o.Runbook)
	require.False(t, problems.HasErrors(), "%v", problems)
	return rb.Steps
}

// advisedTask returns the first task of the runbook "site". The runbooks may use the module "advising".
func advisedTask(t *testing.T, blocks string) *engine.Task {
	t.Helper()
	type args struct {
		Mode   string            `hcl:"mode,optional" doc:"Whether to reboot."`
		Wait   string            `hcl:"wait,optional" doc:"How long to wait."`
		Wipe   string            `hcl:"wipe,optional" doc:"The disk to wipe."`
		Ignore []string          `hcl:"ignore,optional" doc:"Checks to ignore."`
		Hold   []string          `hcl:"hold,optional" doc:"Packages to hold."`
		Guests map[string]string `hcl:"guests,optional" doc:"Policies of guests."`
	}
	registry := module.NewRegistry(define[args, struct{}]("advising", module.PerCluster))
	return stepsOf(t, oneNodeCluster+blocks, runbooks.Options{Modules: registry, Runbook: "site", CommandLine: true})[0].(*engine.Task)
}

func TestOverridesNameTheArgumentsOfABuiltInRunbook(t *testing.T) {
	verify := findTask(upgradeSteps(t, "", runbooks.Options{}), "verify")
	const needsACopy = " (within can be set only in your own copy of the runbook: pxrun runbooks show rolling_upgrade)"
	for override, want := range map[string]string{
		`a longer ceph_within; or ceph_stalled = "1h"`: `a longer healthy_within; or stalled_within = "1h"`,
		`ceph_stalled = "ceph_within"`:                 `stalled_within = "ceph_within"`,
		"within, or ignore it; or no_such = 2":         "within, or ignore it; or no_such = 2",
		"within = 1, or within = 2":                    "within = 1, or within = 2" + needsACopy,
		"a longer within":                              "a longer within" + needsACopy,
	} {
		require.Equal(t, want, verify.AdviseFix(refusalWithFix(override)))
	}
}

func TestOverridesAreShownAsTheyAreTyped(t *testing.T) {
	steps := upgradeSteps(t, `
defaults "rolling_upgrade" {
  may_stop = ["101"]
  tagged   = { "Tom's $${desk}" = "shutdown" }
}`, runbooks.Options{CommandLine: true})
	for _, tt := range [][2]string{
		{`mode = "never", or a lower reserve`, "--arg reboot=never\nor a lower --arg reserve=VALUE"},
		{
			`mode = "never", which waits or fails, or reserve = "1G": it is less`,
			"--arg reboot=never  # which waits or fails\nor --arg reserve=1G  # it is less",
		},
		{`reserve = "1 GiB"`, `--arg reserve='1 GiB'`},
		{`hold = ["a]", "b*"]: for now`, `--arg hold='["a]", "b*"]'  # for now`},
		{`mode = "never", reserve = "1G"`, `--arg reboot=never --arg reserve=1G`},
		{`mode = "never"; or reserve = "1G", which is less`, `--arg reboot=never or --arg reserve=1G  # which is less`},
	} {
		require.Equal(t, tt[1], findTask(steps, "restart").AdviseFix(refusalWithFix(tt[0])))
	}
	require.Equal(t, `--arg tagged='{ "a:b" = "a, b: c", "Tom'\''s $${desk}" = "shutdown" }'`,
		findTask(steps, "evacuate").AdviseFix(refusalWithFix(`tagged = { "a:b" = "a, b: c" }`)))
	back := findTask(steps, "back")
	require.Equal(t, `--arg may_stop='["102", "101"]'`, back.AdviseFix(refusalWithFix(`may_stop = ["102"]`)))
	require.Equal(t, `--arg may_stop='["101", "102"]'`, back.AdviseFix(refusalWithFix(`may_stop = ["101", "102"]`)))
}

func TestChoicesSetTheArgumentsOfTheOutermostRunbook(t *testing.T) {
	task := advisedTask(t, `
runbook "inner" {
  argument "reboot" { type = string }
  argument "checks" { type = list(string) }
  argument "within" { type = string }
  argument "hold" { default = [] }
  task "advising" "it" {
    mode   = arg.reboot
    ignore = arg.checks
    wait   = arg.within
    hold   = arg.hold
  }
}
runbook "site" {
  cluster = cluster.lab
  argument "restart" { default = "auto" }
  argument "checks" { default = ["ha"] }
  argument "within" { default = "1m" }
  task "inner" "call" {
    reboot = arg.restart
    checks = arg.checks
    within = arg.within
  }
}`)
	require.Equal(t, []module.Choice{
		{Text: "repair it, or a longer within"},
		{Text: "within", Arguments: "within=", Kind: "wait"},
		{Text: `reboot = "never" if it is safe; or checks = ["a, or b"]; or hold = ["a"]`, Override: true},
		{Text: "restart", Override: true, Arguments: "restart=never", Kind: "mode"},
		{Text: "checks", Override: true, Arguments: `checks=["a, or b", "ha"]`, Kind: "ignore"},
	}, task.Choices(module.WithOverride(
		refusalWithFix("repair it, or a longer wait"),
		advicekit.Parse(`mode = "never" if it is safe; or ignore = ["a, or b"]; or hold = ["a"]`),
	)))
	const byHand = "look at its console, or through its controller"
	require.Equal(t, []module.Choice{{Text: byHand}}, task.Choices(&module.Refusal{Fix: byHand}))
}

func TestAChoiceHasTheKindOfWhatItAdds(t *testing.T) {
	task := advisedTask(t, `
runbook "site" {
  cluster = cluster.lab
  argument "guests" { default = { "100" = "restart_container" } }
  task "advising" "it" { guests = arg.guests }
}`)
	require.Equal(t, module.Choice{
		Text: "guests", Override: true, Kind: "shutdown", Preferred: true,
		Arguments: `guests={ "101" = "shutdown", "100" = "restart_container" }`,
	}, task.Choices(module.WithOverride(&module.Refusal{}, advicekit.Parse(`guests = { "101" = "shutdown", "100" = "restart_container" }`)))[1])
}

func TestAnOverrideThatIsAValueIsNotParsed(t *testing.T) {
	task := advisedTask(t, `
runbook "site" {
  cluster = cluster.lab
  argument "erase" { default = "old" }
  argument "policies" { default = {} }
  task "advising" "it" {
    wipe   = arg.erase
    guests = arg.policies
  }
}`)
	r := module.WithOverride(&module.Refusal{}, permit.Join(", or ",
		permit.Set("wipe", "new").After(`wipe = "old" is outdated: `), permit.Map("guests", "100", "leave")))
	require.Equal(t, []module.Choice{
		{Text: `wipe = "old" is outdated: erase = "new", or policies = { "100" = "leave" }`, Override: true},
		{Text: "erase", Override: true, Arguments: "erase=new", Kind: "wipe"},
		{Text: "policies", Override: true, Arguments: `policies={ "100" = "leave" }`, Kind: "leave", Preferred: true},
	}, task.Choices(r))

	drain := findTask(upgradeSteps(t, "", runbooks.Options{CommandLine: true}), "evacuate")
	r = module.WithOverride(&module.Refusal{}, permit.Join(", or ",
		permit.Set("mode", "new").After(`mode = "old" is outdated: `), permit.Map("guests", "100", "leave")))
	require.Equal(t, `mode = "old" is outdated: --arg drain=new or --arg guests='{ "100" = "leave" }'`, drain.AdviseOverride(r))
}

func TestAFixThatIsAValueIsNotParsed(t *testing.T) {
	task := findTask(upgradeSteps(t, "", runbooks.Options{}), "verify")
	r := module.WithFix(&module.Refusal{}, permit.Attribute("ceph_within").After("ceph_stalled: increase "))
	require.Equal(t, "ceph_stalled: increase healthy_within", task.AdviseFix(r))
	r.Fix = "ceph_within; or " + r.Fix + "; then resume"
	require.Equal(t, "ceph_within; or ceph_stalled: increase healthy_within; then resume", task.AdviseFix(r))
}

func TestABuiltInRunbookFindsNoArgumentInText(t *testing.T) {
	task := findTask(upgradeSteps(t, "", runbooks.Options{}), "verify")
	const text = "set ceph_stalled = true"
	require.Equal(t, []module.Choice{{Text: text}, {Text: text, Override: true}}, task.Choices(&module.Refusal{Fix: text, Override: text}))
}

func refusalWithFix(text string) *module.Refusal {
	return module.WithFix(&module.Refusal{}, advicekit.Parse(text))
}
