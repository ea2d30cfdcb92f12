package runbooks

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/prose"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func TestOverridesNameTheArgumentsOfABuiltInRunbook(t *testing.T) {
	a := advice{runbook: "upgrade", argumentFor: map[string]string{"ignore": "ignore_checks", "ceph_within": "healthy_within", "wait": ""}}
	for override, want := range map[string]string{
		`a longer ceph_within; or ignore = ["pgs"]`: `a longer healthy_within; or ignore_checks = ["pgs"]`,
		`ignore = ["ceph_within"]`:                  `ignore_checks = ["ceph_within"]`,
		"wait, or ignore it; or max_failed = 2":     "wait, or ignore it; or max_failed = 2",
		"wait = 1, or wait = 2":                     "wait = 1, or wait = 2 (wait can be set only in your own copy of the runbook: pxrun runbooks show upgrade)",
		"a longer wait":                             "a longer wait (wait can be set only in your own copy of the runbook: pxrun runbooks show upgrade)",
	} {
		require.Equal(t, want, a.rewriteFix(refusalWithFix(override)))
	}
}

func TestOverridesAreShownAsTheyAreTyped(t *testing.T) {
	a := advice{
		asFlags:     true,
		argumentFor: map[string]string{"mode": "reboot", "ignore": "ignore_checks", "decided": "decided", "reserve": "reserve", "hold": "hold"},
		currentArguments: cty.ObjectVal(map[string]cty.Value{
			"ignore_checks": cty.ListVal([]cty.Value{cty.StringVal("ha")}),
			"decided":       cty.MapVal(map[string]cty.Value{"console": cty.StringVal("Tom's ${desk}")}),
			"hold":          cty.ListValEmpty(cty.String),
		}),
	}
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
		{`decided = { "console" = "a, b: c" }`, `--arg decided='{ "console" = "a, b: c" }'`},
		{`ignore = ["pgs"]`, `--arg ignore_checks='["pgs", "ha"]'`},
		{`ignore = ["ha", "pgs"]`, `--arg ignore_checks='["ha", "pgs"]'`},
		{`decided = { "console" = "why" }`, `--arg decided='{ "console" = "why" }'`},
		{`decided = { "a:b" = "why" }`, `--arg decided='{ "a:b" = "why", "console" = "Tom'\''s $${desk}" }'`},
	} {
		require.Equal(t, tt[1], a.rewriteFix(refusalWithFix(tt[0])))
	}
}

func TestChoicesSetTheArgumentsOfTheOutermostRunbook(t *testing.T) {
	a := advice{
		asFlags:          true,
		argumentFor:      map[string]string{"mode": "reboot", "ignore": "checks", "wait": "within", "hold": "hold"},
		passed:           map[string]string{"reboot": "restart", "checks": "checks", "within": "within"},
		currentArguments: cty.ObjectVal(map[string]cty.Value{"checks": cty.ListVal([]cty.Value{cty.StringVal("ha")})}),
	}
	require.Equal(t, []module.Choice{
		{Text: "repair it, or a longer within"},
		{Text: "within", Arguments: "within=", Kind: "wait"},
		{Text: `reboot = "never" if it is safe; or checks = ["a, or b"]; or hold = ["a"]`, Override: true},
		{Text: "restart", Override: true, Arguments: "restart=never", Kind: "mode"},
		{Text: "checks", Override: true, Arguments: `checks=["a, or b", "ha"]`, Kind: "ignore"},
	}, a.choices(&module.Refusal{
		Fix:      "repair it, or a longer wait",
		Override: `mode = "never" if it is safe; or ignore = ["a, or b"]; or hold = ["a"]`,
	}))
	const byHand = "look at its console, or through its controller"
	require.Equal(t, []module.Choice{{Text: byHand}}, a.choices(&module.Refusal{Fix: byHand}))
}

func TestAChoiceHasTheKindOfWhatItAdds(t *testing.T) {
	present := cty.MapVal(map[string]cty.Value{"100": cty.StringVal("restart_container")})
	a := advice{argumentFor: map[string]string{"guests": "guests"}, currentArguments: cty.ObjectVal(map[string]cty.Value{"guests": present})}
	require.Equal(t, module.Choice{
		Text: "guests", Override: true, Kind: "shutdown",
		Arguments: `guests={ "101" = "shutdown", "100" = "restart_container" }`,
	}, a.choices(&module.Refusal{Override: `guests = { "101" = "shutdown", "100" = "restart_container" }`})[1])
}

func TestAnOverrideThatIsAValueIsNotParsed(t *testing.T) {
	a := advice{asFlags: true, argumentFor: map[string]string{"wipe": "erase", "guests": "policies"}}
	r := permit.With(&module.Refusal{}, permit.Join(", or ",
		permit.Set("wipe", "new").After(`wipe = "old" is outdated: `), permit.Map("guests", "100", "leave")))
	require.Equal(t, `wipe = "old" is outdated: --arg erase=new or --arg policies='{ "100" = "leave" }'`,
		a.rewriteOverride(r))
	require.Equal(t, []module.Choice{
		{Text: "erase", Override: true, Arguments: "erase=new", Kind: "wipe"},
		{Text: "policies", Override: true, Arguments: `policies={ "100" = "leave" }`, Kind: "leave", Preferred: true},
	}, a.choices(r)[1:])
}

func TestAFixThatIsAValueIsNotParsed(t *testing.T) {
	a := advice{argumentFor: map[string]string{"wait": "within", "no_op": "other"}}
	r := permit.WithFix(&module.Refusal{}, permit.Attribute("wait").After("no_op: increase "))
	require.Equal(t, "no_op: increase within", a.rewriteFix(r))
	r.Fix = "wait; or " + r.Fix + "; then resume"
	require.Equal(t, "wait; or no_op: increase within; then resume", a.rewriteFix(r))
}

func TestABuiltInRunbookFindsNoArgumentInText(t *testing.T) {
	a := advice{runbook: "upgrade", argumentFor: map[string]string{"no_op": "other"}}
	const text = "set no_op = true"
	require.Equal(t, []module.Choice{{Text: text}, {Text: text, Override: true}}, a.choices(&module.Refusal{Fix: text, Override: text}))
}

func refusalWithFix(text string) *module.Refusal {
	return permit.WithFix(&module.Refusal{}, prose.ParseForeignAdvice(text))
}
