package access

import (
	"context"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// checkTokenPolicy refuses in the plan what the datacenter's token-policy would reject in the run.
func checkTokenPolicy(ctx context.Context, s *reconcile.Session, step reconcile.Step) error {
	if step.Action == "" || s.Target.Performing() || s.Target.Situation().Comparing {
		return nil
	}
	view, err := members.Recent(ctx, s.Target, tokens.Noun+" "+step.Want.Key)
	if err != nil || !slices.ContainsFunc(view.States, func(n pve.NodeState) bool { return n.Host == s.Node && pve.TokenPolicy.In(n.Packages) }) {
		return err
	}
	options, err := module.Remember(s.Target, "datacenter options "+s.Node, module.UntilWrite, func() (pve.Datacenter, error) {
		return members.Read(ctx, s.Target, s.Node, pve.ReadDatacenter)
	})
	if err != nil {
		return err
	}
	if demand, fix := tokenPolicyDemands(options["token-policy"], step, s.Target.WallTime().Unix()); demand != "" {
		r := s.Refuse("the datacenter's token-policy demands "+demand, "a token that the policy allows", fix)
		r.Look = "grep token-policy /etc/pve/datacenter.cfg"
		return r
	}
	return nil
}

// tokenPolicyDemands says what a step lacks; "" for nothing. Proxmox VE judges only the fields that an update sends
// (pve-access-control, assert_token_policy).
func tokenPolicyDemands(option string, step reconcile.Step, now int64) (demand, fix string) {
	policy, creates := config.ParseProperties(option, ""), step.Action == module.Create
	sends := func(name string) bool {
		return creates || slices.ContainsFunc(step.Diffs, func(d object.Difference) bool { return d.Name == name })
	}
	lifetime, _ := strconv.ParseInt(policy["max-lifetime"], 10, 64) // 0 if it is not set
	text, declared := step.Want.Values["expire"]
	expiry, _ := expirySeconds(text) // 0 for never
	switch {
	case config.Bool(policy["require-privilege-separation"]) && sends("privsep") && step.Want.Values["privsep"] == "0":
		return "privilege separation", "set privilege_separation = true, and grant the token its rights with an acl task"
	case !sends("expire"), !declared && lifetime > 0 && config.Bool(policy["default-to-max-lifetime"]):
	case lifetime > 0 && (expiry == 0 || expiry > now+lifetime):
		return "an expiry no later than " + expiryText(now+lifetime), `set "expires" to that time or an earlier one`
	case expiry == 0 && config.Bool(policy["require-expiry"]):
		return "an expiry", `set "expires" to a date`
	case !creates && config.Bool(policy["disallow-expiry-extension"]) && validUntil(step.Want.Values) > validUntil(step.Have):
		return "that the token still expires on " + step.Have["expire"], `keep that date in "expires", and declare a new token for the time after it`
	}
	return "", ""
}
