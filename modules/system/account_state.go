package system

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/login"
)

// accountState is what a host knows of a user.
type accountState struct {
	exists      bool
	uid         int
	home, shell string
	oldHome     string // differs from home if the task changes that
	primary     string
	groups      []string // supplementary, sorted
	// login says that pxrun logs in as this user, or that its user is unknown. loginKey is "" if its key is unknown.
	login      bool
	loginKey   string
	facts      map[string]string // see readUser
	sudo, keys textFile
	logins     *login.Guard
}

// readUser prints facts about the user $1, the shell $2, the home $3, the user ID $4, the primary group $5, its ID $6,
// and the groups that follow. The connection sets PXRUN_LOGIN.
var readUser = "# read an account\n" + noteUnmounted + readUserFile

//go:embed account_read.sh
var readUserFile string

// usualHome is where the keys are looked for in the first round trip.
func (a accountArgs) usualHome() string {
	if a.Home != "" {
		return path.Clean(a.Home)
	}
	if a.Name == "root" {
		return "/root"
	}
	return "/home/" + a.Name
}

func keysFile(home string) string { return path.Join(home, ".ssh/authorized_keys") }

func (a accountArgs) hasKeys() bool {
	return a.Ensure != "absent" && (len(a.SSHKeys)+len(a.RevokedKeys) > 0 || a.OtherKeys == "remove")
}

func (a accountArgs) reads() []transport.Command {
	argv := []string{a.Name, a.Shell, a.requiredHome(), idText(a.UID), a.primaryGroup(), idText(a.GID)}
	cs := []transport.Command{
		{Script: readUser, Argv: append(argv, a.Groups...), Timeout: probeLimit},
		textProbe(a.sudoFile()),
	}
	if a.hasKeys() {
		cs = append(cs, textProbe(keysFile(a.usualHome())))
	}
	return cs
}

func readAccount(ctx context.Context, t module.Target, a accountArgs) (accountState, error) {
	reads := a.reads()
	results, err := lookAll(ctx, t, reads)
	if err != nil {
		return accountState{}, err
	}
	s, err := a.parseAccount(results[0].Out())
	if err = errors.Join(results[0].Err(reads[0]), err); err != nil {
		return s, err
	}
	if s.sudo, err = parseText(a.sudoFile(), results[1]); err != nil || !a.hasKeys() {
		return s, err
	}
	if s.home == a.usualHome() {
		s.keys, err = parseText(keysFile(s.home), results[2])
	} else {
		s.keys, err = readText(ctx, t, keysFile(s.home), textProbe(keysFile(s.home)))
	}
	return s, err
}

func (a accountArgs) parseAccount(out string) (accountState, error) {
	s := accountState{facts: config.ParsePairs(out, " "), home: a.usualHome(), primary: a.Name}
	key, user, _ := strings.Cut(s.facts["login"], " ")
	s.login, s.loginKey = user == a.Name || user == "", key
	if s.facts["passwd"] == "" {
		return s, nil
	}
	f := strings.Split(s.facts["passwd"], ":")
	if len(f) != 7 {
		return s, fmt.Errorf("the entry of %s in the user database cannot be parsed", a.Name)
	}
	uid, err := strconv.Atoi(f[2])
	s.exists, s.uid, s.home, s.shell, s.primary = true, uid, f[5], f[6], s.facts["primary"]
	s.oldHome = s.home
	if a.Ensure != "absent" && a.changesHome(s) {
		s.home = a.usualHome()
	}
	s.groups = s.supplementary(strings.Fields(s.facts["groups"]))
	return s, err
}

// supplementary sorts groups and leaves out the primary one.
func (s accountState) supplementary(groups []string) []string {
	sorted := lists.SortedSet(groups)
	return append([]string{}, lists.Without(sorted, s.primary)...)
}

// Debian's accounts of people have these IDs. Those of ceph and nobody are above them.
const firstUserID, lastUserID = 1000, 60000

// refuseNew keeps a new account from what only has its name.
func (a accountArgs) refuseNew(s accountState) *module.Refusal {
	switch {
	case a.Ensure == "absent":
	case !a.mayAdoptHome(s):
		return &module.Refusal{
			Saw: s.home + " already exists: the new account would get the SSH keys in it, and might not own the directory",
			Fix: "move the directory away, or set uid to the user ID of its owner",
		}
	case s.facts["group"] != "" && a.primaryGroup() == "" && !slices.Contains(a.Groups, a.Name):
		return &module.Refusal{
			Saw: "a group " + a.Name + " already exists", Fix: "choose another name, or set the \"group\" argument to use the existing group as the primary group",
		}
	}
	return nil
}

// refuse keeps the accounts that the host and pxrun need.
func (a accountArgs) refuse(s accountState) *module.Refusal {
	person := s.uid >= firstUserID && s.uid <= lastUserID
	switch {
	case !s.exists:
		return a.refuseNew(s)
	case a.Ensure == "absent" && !person && a.isEssential(s):
		return &module.Refusal{Saw: "it is a system account", Fix: "remove the package that owns the account"}
	case a.Ensure == "absent" && !person && !a.System:
		return &module.Refusal{Saw: "it is a system account", Fix: "remove the package that owns the account, or set system = true if you created the account"}
	case s.uid == 0 && a.Shell != "" && a.Shell != s.shell && path.Base(a.Shell) != "bash":
		return &module.Refusal{Saw: "logins and migrations need root's shell", Want: "bash", Fix: "remove the shell argument"}
	case !s.login || s.uid == 0:
		return nil
	}
	if loss := a.loss(s); loss != "" {
		return s.logins.Unless(login.OfPxrun, &module.Refusal{
			Saw: "pxrun logs in with this account, and the task would " + loss, Fix: "log in as another user for this change",
		})
	}
	return nil
}

// loss says what the task takes from the account that a login or sudo may rest on.
func (a accountArgs) loss(s accountState) string {
	switch {
	case a.Ensure == "absent":
		return "remove it"
	case a.Shell != "" && a.Shell != s.shell && !slices.Contains([]string{"bash", "sh", "dash"}, path.Base(a.Shell)):
		return "change its shell"
	case a.changesIdentity(s):
		return "change its user ID, primary group or home directory"
	case a.limitsSudo(s.sudo.text):
		return "limit its sudo rule"
	case a.Sudo != nil && !*a.Sudo && len(a.SudoRules) == 0 && s.sudo.exists:
		return "remove its sudo rule"
	}
	for _, group := range s.groups {
		if a.Groups != nil && !slices.Contains(a.Groups, group) {
			return "remove it from the group " + group
		}
	}
	return ""
}
