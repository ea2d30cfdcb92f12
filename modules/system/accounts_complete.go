package system

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/login"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed accounts_complete.md
var accountsCompleteDoc string

//go:embed accounts_read.sh
var readHoldersFile string

const accountsComplete = "accounts_complete"

type accountsCompleteArgs struct {
	Keep   []string `hcl:"keep,optional" doc:"Accounts to leave unchanged; * is a wildcard." example:"[\"ansible\"]"`
	Ignore []string `hcl:"ignore_runbooks,optional" doc:"Runbooks whose declarations do not count." example:"[\"guest_login\"]"`

	AllowLost []string `hcl:"allow_lost_logins,optional" oneof:"pxrun nodes" doc:"SSH logins that may break: pxrun's own, or those between nodes."`
}

// Traits implements traits.Declarer.
func (accountsCompleteArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Files, Part: traits.AfterStart, NotInSnapshot: true}
}

// Granting implements rights.Surveyor.
func (accountsCompleteArgs) Granting() []string { return []string{"account", accountsComplete} }

func readHolders(ctx context.Context, s rights.Survey) (holders, error) {
	c := transport.Command{Script: readHoldersFile, Timeout: probeLimit}
	r, err := s.Conn.Run(ctx, c)
	if err = cmp.Or(err, r.Err(c)); err != nil {
		return holders{}, fmt.Errorf("cannot read the accounts: %w", err)
	}
	found := parseHolders(string(r.Stdout))
	if found.unread != "" {
		return found, fmt.Errorf("cannot read the accounts: %s does not respond", found.unread)
	}
	if s.Host.Node != nil {
		found.node = s.Host.Name
	}
	for i, h := range found.all {
		found.all[i].jump = login.JumpsThrough(s.Inventory, s.Host, h.name)
	}
	for _, cluster := range s.Inventory.Clusters { // nodes also log in to their QDevice
		found.nodes = append(found.nodes, cluster.Nodes...)
	}
	return found, nil
}

// relatedTasks declare access to a host from outside of its own account tasks. The nodes share root's keys.
func relatedTasks(s rights.Survey) rights.Tasks {
	return lists.Filter(s.Declared(s.Peers(), "account", "user", "file", "line", "template"), func(t rights.Task) bool {
		return !t.Absent() && (t.Module != "account" || t.Has("name", "root"))
	})
}

// Survey implements rights.Surveyor.
func (a accountsCompleteArgs) Survey(ctx context.Context, s rights.Survey) (found []rights.Right, err error) {
	host, err := readHolders(ctx, s)
	if err != nil {
		return nil, err
	}
	tasks := s.Declared([]string{s.Host.Name}, a.Granting()...)
	if len(tasks) == 0 && !s.Everything {
		host.all = lists.Filter(host.all, func(h holder) bool { return h.sudo[h.ownSudo()] != nil })
	}
	if len(undeclaredAccounts(host, tasks)) == 0 { // the usual case is spared the other tasks
		return nil, nil
	}
	for _, e := range undeclaredAccounts(host, slices.Concat(tasks, relatedTasks(s))) {
		found = append(found, e.rights...)
	}
	complete := tasks.Of(accountsComplete).Running()
	return lists.Filter(found, func(r rights.Right) bool { return !complete || r.RevokedBy == "" }), nil
}

func newAccountsComplete() module.Module {
	return module.Define(module.Spec{
		Name: accountsComplete, Summary: "Remove the Linux accounts, keys and sudo rules that no task declares",
		Doc: accountsCompleteDoc,
	}, module.Funcs[accountsCompleteArgs, struct{}]{Plan: planAccountsComplete})
}

func planAccountsComplete(ctx context.Context, t module.Target, a accountsCompleteArgs) (all []module.Change, err error) {
	if depends.InRecovery(t) { // whoever helps may have been let in by hand
		return nil, nil
	}
	name := t.Host().Name
	conn, err := t.Conn(ctx, name)
	if err != nil {
		return nil, err
	}
	s, err := module.SurveyOf(t, conn)
	if err != nil {
		return nil, err
	}
	host, err := readHolders(ctx, s)
	if err != nil {
		return nil, err
	}
	own := rights.Task{Module: accountsComplete, Values: map[string][]string{"keep": a.Keep, "ignore_runbooks": a.Ignore}}
	tasks := slices.Concat(s.Declared([]string{name}, a.Granting()...), relatedTasks(s), rights.Tasks{own})
	if rootLosesKeys(host, tasks) {
		if host.peerKeys, err = loginKeys(ctx, t, s.Peers()); err != nil {
			return nil, err
		}
	}
	if len(forecast.Members(t)) > 0 && !rootLosesKeys(host, tasks) {
		all = keysAfterJoin(ctx, t, s, tasks)
	}
	var removals []module.Change
	for _, e := range undeclaredAccounts(host, tasks) {
		for _, r := range e.rights {
			if r.Doubt != "" {
				module.ReportDoubt(t, name, r, e.revoke.Name)
			}
		}
		e.revoke.AllowLost = a.AllowLost
		changes, err := e.plan(ctx, t)
		if err != nil {
			return nil, err
		}
		for _, c := range changes {
			if c.Action == module.Delete { // userdel fails while its user works, which must not spare the others
				c.Independent = true
				removals = append(removals, c)
			} else {
				all = append(all, c)
			}
		}
	}
	return append(all, removals...), nil
}

func rootLosesKeys(host holders, tasks rights.Tasks) bool {
	return slices.ContainsFunc(undeclaredAccounts(host, tasks), func(e excess) bool {
		return e.revoke.Name == "root" && e.revoke.RevokedKeys != nil
	})
}

// keysAfterJoin foresees that a join brings the undeclared keys of root on another node to this one.
func keysAfterJoin(ctx context.Context, t module.Target, s rights.Survey, tasks rights.Tasks) []module.Change {
	host := s.Host.Name
	for _, peer := range s.Peers() {
		conn, err := t.Conn(ctx, peer)
		if err != nil || peer == host { // the join refuses a node that does not answer
			continue
		}
		s.Conn = conn
		if other, err := readHolders(ctx, s); err == nil && rootLosesKeys(other, tasks) {
			return []module.Change{{
				ID: host + "/keys after the join", Host: host, Action: module.Update,
				Summary:   "remove the undeclared keys of root that come from " + peer,
				Predicted: "the nodes share these keys after the join",
				Apply:     func(context.Context, module.Target) error { return nil }, // a forecast is planned again
			}}
		}
	}
	return nil
}

// plan has the changes of an account task, with IDs that tell the accounts apart.
func (e excess) plan(ctx context.Context, t module.Target) ([]module.Change, error) {
	a := e.revoke
	if !slices.ContainsFunc(e.rights, rights.Right.Revocable) {
		return nil, nil
	}
	if a.Ensure != "absent" && a.Groups == nil && a.RevokedKeys == nil { // the rule's account may be gone
		sudo, err := readText(ctx, t, a.sudoFile(), textProbe(a.sudoFile()))
		if err != nil {
			return nil, err
		}
		return a.planSudo(ctx, t, accountState{sudo: sudo})
	}
	changes, err := planAccount(ctx, t, a)
	for i, c := range changes {
		if c.ID == c.Host+"/account" {
			changes[i].ID += "/" + a.Name
		}
	}
	return changes, err
}

// loginKeys are the fingerprints of pxrun's keys for some nodes, and of their own.
func loginKeys(ctx context.Context, t module.Target, nodes []string) (keys []string, err error) {
	const script = `echo "${PXRUN_LOGIN%% *}"; cat ` + nodeKeyFile
	for _, node := range nodes {
		r, err := members.Try(ctx, t, node, transport.Command{Script: script, Timeout: probeLimit})
		if err != nil {
			return nil, &module.Refusal{
				Host: t.Host().Name, Gate: "remove keys of root, which all nodes share",
				Saw: "one of the keys may be needed to log in to " + node + ": " + transport.Explain(err),
				Fix: `run the task when that node is reachable. Until then, you can add "root" to the "keep" argument`,
			}
		}
		ofPxrun, ofNode, _ := strings.Cut(string(r.Stdout), "\n")
		keys = append(keys, ofPxrun)
		if key, ok := sshkey.Parse(ofNode); ok {
			keys = append(keys, key.Fingerprint)
		}
	}
	return keys, nil
}
