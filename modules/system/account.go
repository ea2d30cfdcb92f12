package system

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/login"
)

//go:embed account.md
var accountDoc string

type accountArgs struct {
	Name         string   `hcl:"name" doc:"The Linux user." example:"ann"`
	Groups       []string `hcl:"groups,optional" doc:"The supplementary groups. Without \"append\", the user is removed from all other groups."`
	Append       bool     `hcl:"append,optional" json:",omitzero" doc:"Keep the user's other groups." default:"false"`
	CreateGroups bool     `hcl:"create_groups,optional" doc:"Create missing groups." default:"false"`
	Shell        string   `hcl:"shell,optional" doc:"Login shell (default at creation: /bin/bash, or nologin for system accounts)."`
	SSHKeys      []string `hcl:"ssh_keys,optional" doc:"Public keys, as lines of authorized_keys."`
	RevokedKeys  []string `hcl:"revoked_keys,optional" doc:"Public keys to remove."`
	OtherKeys    string   `hcl:"other_keys,optional" doc:"What happens to unlisted keys." default:"keep" oneof:"keep remove"`
	Sudo         *bool    `hcl:"sudo,optional" doc:"Allow any command as root without a password."`
	Ensure       string   `hcl:"ensure,optional" doc:"Whether the account exists." default:"present" oneof:"present absent"`
	RemoveHome   bool     `hcl:"remove_home,optional" doc:"Delete the home directory together with the account." default:"false"`

	System     bool   `hcl:"system,optional" json:",omitzero" doc:"Create a system account (ID below 1000). Removing a system account also requires this argument." default:"false"`
	UID        *int   `hcl:"uid,optional" json:",omitzero" doc:"The user ID (default: chosen by the host)."`
	Group      string `hcl:"group,optional" json:",omitzero" doc:"Primary group (default at creation: named after the account)."`
	GID        *int   `hcl:"gid,optional" json:",omitzero" doc:"Primary group's ID. A missing group is created."`
	Home       string `hcl:"home,optional" json:",omitzero" doc:"Home directory (default at creation: /home/NAME)."`
	CreateHome *bool  `hcl:"create_home,optional" json:",omitzero" doc:"Create a missing home directory (default: true)."`

	SudoRules []sudoRule `hcl:"sudo_rule,block" doc:"Limits sudo to specific commands."`

	PasswordHash secret.Text `hcl:"password_hash,optional" doc:"Hash for /etc/shadow; * disables the password."`

	AllowLost []string `hcl:"allow_lost_logins,optional" oneof:"pxrun nodes" doc:"SSH logins that may break: pxrun's own, or those between nodes."`

	AllowInUse []string `hcl:"allow_in_use,optional" doc:"Delete the home directory although these items use it. Copy their names from the error message." example:"[\"guest 100\"]"`
}

// Traits implements traits.Declarer.
func (accountArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic: traits.Files,
		Rank:  5,
		Makes: traits.Ref{In: "name"},
	}
}

// newGroup is the Intent of a change that creates a group.
type newGroup string

// account is the Intent of a change that creates or removes a user, with the group of the same name.
type account string

var accountName = lazy.Compile(`^[a-z_][a-z0-9_.-]{0,31}$`)

// Validate checks what the tags can't say.
func (a accountArgs) Validate() error {
	var errs problems
	errs.add(!accountName.MatchString(a.Name), "name", "write up to 32 lower-case letters, digits and . _ -, beginning with a letter")
	for i, group := range a.Groups {
		errs.add(!userName.MatchString(group), fmt.Sprintf("groups[%d]", i), "not a valid group name")
	}
	errs.add(a.Shell != "" && (!plainPath(a.Shell) || strings.Contains(a.Shell, ":")), "shell", "must be an absolute path")
	errs.add(a.Append && a.Groups == nil, "append", `requires the argument "groups"`)
	errs.add(a.RemoveHome && a.Ensure != "absent", "remove_home", `requires ensure = "absent"`)
	errs.add(a.Sudo != nil && *a.Sudo && len(a.SudoRules) > 0, "sudo", "sudo = true allows every command: remove either sudo = true or the sudo_rule blocks")
	if hash := a.PasswordHash; hash.Given() && hash.Reveal() != "*" {
		errs.add(!hash.Sensitive() || !passwordHash.MatchString(hash.Reveal()), "password_hash",
			`must be a secret that contains a hash, such as the output of openssl passwd -6. To disable password login, use "*"`)
	}
	a.validateIdentity(&errs)
	seen := map[string]bool{}
	for n, line := range slices.Concat(a.SSHKeys, a.RevokedKeys) {
		at := fmt.Sprintf("ssh_keys[%d]", n)
		if n >= len(a.SSHKeys) {
			at = fmt.Sprintf("revoked_keys[%d]", n-len(a.SSHKeys))
		}
		key, ok := sshkey.Parse(line)
		errs.add(!ok, at, `must be one public key, such as "ssh-ed25519 AAAA… ann@laptop"`)
		errs.add(ok && seen[key.Fingerprint], at, "this key is listed twice")
		seen[key.Fingerprint] = true
	}
	return errors.Join(errs...)
}

func newAccount() module.Module {
	return accountModule{module.Define(module.Spec{
		Name: "account", Summary: "Declare a Linux user with its groups, SSH keys and sudo rule", Doc: accountDoc,
	}, module.Funcs[accountArgs, struct{}]{
		Probes: func(t module.Target, a accountArgs) []module.Probe {
			return probesOf(t, slices.Concat([]transport.Command{login.Probe()}, a.reads(), a.passwordReads())...)
		},
		Plan: planAccount,
	})}
}

func planAccount(ctx context.Context, t module.Target, a accountArgs) ([]module.Change, error) {
	if o := module.ClaimOnHost(t, "account "+a.Name); o.Ensure(a.Ensure) {
		if text, _ := a.sudoers(); len(a.SudoRules) > 0 {
			o.Set("sudo", text)
		} else {
			o.Arguments(a, "sudo")
		}
		a.claimGroups(o)
		o.Arguments(a, "shell", "uid", "group", "gid", "home")
		if o.Hidden = true; a.OtherKeys == "remove" {
			o.Arguments(a, "ssh_keys")
		}
	}
	logins, err := login.New(ctx, t, a.AllowLost)
	if err != nil {
		return nil, err
	}
	s, err := readAccount(ctx, t, a)
	if err != nil {
		return nil, err
	}
	s.logins = logins
	if a.Append {
		a.Groups = slices.Concat(s.groups, a.Groups)
	}
	host := t.Host().Name
	if r := cmp.Or(a.refuseIdentity(s), a.refuse(s)); r != nil {
		r.Host, r.Gate, r.Look = host, "change the account "+a.Name, "id "+a.Name
		return nil, r
	}
	a.reportOrdinaryID(t, s)
	sudo, err := a.planSudo(ctx, t, s)
	if err != nil {
		return nil, err
	}
	if a.Ensure == "absent" {
		cleared, err := a.checkHome(ctx, t, s)
		return append(sudo, predict(cleared.keepKeys(t, a.removal(host, s)), cleared.coming)...), err
	}
	if s.facts["expired"] != "" && (len(a.SSHKeys) > 0 || strings.HasPrefix(a.PasswordHash.Reveal(), "$")) {
		t.Output().Found(finding.Finding{
			Subject: "account " + a.Name, Host: host, State: finding.Disabled,
			Text: "account " + a.Name + " has expired, and cannot log in", Fix: "remove the expiry date with chage -E -1 " + a.Name,
		})
	}
	groups, coming, err := a.planNeeds(t, s)
	if err != nil {
		return nil, err
	}
	doubt, err := a.checkIdentity(t, s)
	if err != nil {
		return nil, err
	}
	password, err := a.planPassword(ctx, t, s)
	if err != nil {
		return nil, err
	}
	user, err := a.guardUser(ctx, s, a.planUser(host, s))
	if err != nil {
		return nil, err
	}
	keys, err := a.planKeys(ctx, t, s)
	return slices.Concat(groups, predict(user, cmp.Or(doubt, coming)), a.planHome(host, s), password, keys, sudo), err
}

// planNeeds creates the missing groups, if it may. For what else is missing, coming is the reason for a forecast.
func (a accountArgs) planNeeds(t module.Target, s accountState) (changes []module.Change, coming string, err error) {
	host := t.Host().Name
	refuse := func(missing string, override permit.Permission) error {
		return module.WithOverride(&module.Refusal{
			Host: host, Gate: "change the account " + a.Name, Saw: missing + " does not exist",
			Fix: "correct the name, or create it with an earlier task",
		}, override)
	}
	if !s.exists {
		coming = mayBringName(t, 0, "account", a.Name)
	}
	if shell := s.facts["missing"]; shell != "" {
		written := state{path: a.Shell, kind: "absent"}.afterPlanned(t, a.Shell).kind != "absent"
		if coming = mayBring(t, shell); coming == "" && !written {
			return nil, "", refuse(shell, permit.Permission{})
		}
	}
	for _, group := range a.missingGroups(s) {
		id := host + "/group " + group
		switch {
		case forecast.Of(t).Changes(id):
		case a.mayCreateGroup(group):
			changes = append(changes, a.groupCreation(host, group))
		default:
			if coming = mayBringName(t, forecast.Services, "group", group); coming == "" {
				return nil, "", refuse("the group "+group, permit.Set("create_groups", true))
			}
		}
	}
	return changes, coming, nil
}

// planUser creates the user, or corrects its IDs, home, shell and groups.
func (a accountArgs) planUser(host string, s accountState) []module.Change {
	before, after := map[string]any{}, map[string]any{}
	c := module.Change{ID: host + "/account", Host: host, Summary: "change the account " + a.Name, Action: module.Update, Intent: edit{}}
	argv, shell := []string{"usermod"}, a.Shell
	if !s.exists {
		argv, shell = []string{"useradd"}, cmp.Or(shell, a.defaultShell())
	}
	argv = append(argv, a.identityOptions(s, before, after)...)
	regroups := s.exists && a.changesGroup(s) // the old primary group may also list the user
	s.primary = cmp.Or(a.primaryGroup(), s.primary)
	if shell != "" && shell != s.shell {
		before["shell"], after["shell"], argv = s.shell, shell, append(argv, "-s", shell)
	}
	switch groups := s.supplementary(a.Groups); {
	case a.Append && s.exists:
		added := lists.Without(groups, s.groups...)
		if len(added) > 0 {
			after["added_groups"] = added
			argv = append(argv, "-a", "-G", strings.Join(added, ","))
		}
	case a.Groups != nil && (regroups || !slices.Equal(groups, s.groups)):
		before["groups"], after["groups"], argv = s.groups, groups, append(argv, "-G", strings.Join(groups, ","))
	}
	if len(after) == 0 {
		return nil
	}
	if c.Before, c.After = before, after; !s.exists {
		c.Summary, c.Action, c.Before, c.Intent = "create the account "+a.Name, module.Create, nil, account(a.Name)
		if home := a.newHome(s); home != "" {
			forecast.Add(&c, forecast.Home(home))
		}
	}
	if a.changesUID(s) {
		forecast.Add(&c, assignedID{"user", a.Name, idText(a.UID)})
	}
	if s.exists && a.changesUID(s) {
		c.Impact.Warnings = []string{fmt.Sprintf("files of %s outside its home directory keep the user ID %d", a.Name, s.uid)}
	}
	c.Impact.Access = []string{"*"}
	c.Apply = func(ctx context.Context, t module.Target) error { return mutate(ctx, t, append(argv, a.Name)...) }
	return []module.Change{c}
}

// checkHome refuses to delete a home directory that holds what others need: userdel -r stops at nothing.
func (a accountArgs) checkHome(ctx context.Context, t module.Target, s accountState) (clearance, error) {
	if !s.exists || !a.RemoveHome || s.home == noHome {
		return clearance{}, nil
	}
	home := path.Clean("/" + s.home)
	// A mount cannot be allowed: userdel would empty it, and then fail on its mount point.
	return taking{gate: "delete " + home, path: home, users: (*inuse.Host).OfTree, owner: a.Name, allowed: a.AllowInUse, firm: "mount"}.check(ctx, t)
}

func (a accountArgs) removal(host string, s accountState) []module.Change {
	if !s.exists {
		return nil
	}
	c := module.Change{
		ID: host + "/account", Host: host, Summary: fmt.Sprintf("remove the account %s, and keep %s", a.Name, s.home),
		Action: module.Delete, Risk: module.RiskDisruptive, Intent: account(a.Name),
	}
	argv := []string{"userdel", a.Name}
	c.Impact.Permanent = "the removal of the account " + a.Name + " with its password and user ID"
	if a.RemoveHome && s.home != noHome {
		c.Summary, c.Risk = fmt.Sprintf("remove the account %s, and delete %s", a.Name, s.home), module.RiskDestructive
		argv = []string{"userdel", "-r", a.Name}
		c.Impact.Permanent += ", and of " + s.home
	}
	c.Apply = func(ctx context.Context, t module.Target) error {
		err := mutate(ctx, t, argv...)
		// userdel refuses while the user has processes. Only the expiry also ends logins with a key.
		if err != nil && mutate(ctx, t, "usermod", "-L", "-e", "1", a.Name) == nil {
			return fmt.Errorf("%w\nThe account is locked against new logins. To end its sessions: pkill -KILL -u %s", err, a.Name)
		}
		return err
	}
	return []module.Change{c}
}
