package system

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/login"
	"github.com/stretchr/testify/require"
)

func TestAnAccountNeedsItsShellAndGroups(t *testing.T) {
	for _, c := range []struct {
		facts   map[string]string
		creates bool
		want    string
	}{
		{nil, false, ""},
		{map[string]string{"missing": "/bin/zsh"}, true, "/bin/zsh does not exist"},
		{map[string]string{"missing_groups": "ops"}, false, "the group ops does not exist"},
		{map[string]string{"missing_groups": "ops"}, true, ""},
	} {
		args := accountArgs{Name: "ann", CreateGroups: c.creates}
		_, _, err := args.planNeeds(testkit.NewTarget(t, "pve1", nil), accountState{facts: c.facts})
		testkit.Refused(t, err, c.want)
	}
}

func TestThePasswordThatPxrunNeedsStays(t *testing.T) {
	const needed = "may need its current password"
	for _, c := range []struct{ key, sudo, allowed, want string }{
		{key: "SHA256:own"},
		{key: "SHA256:own", sudo: "present", want: needed},
		{key: "none", want: needed},
		{key: "none", allowed: login.OfPxrun},
	} {
		target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1").On(""))
		target.Of.SSH.Become.Password = secret.New(c.sudo)
		logins, err := login.New(t.Context(), target, strings.Fields(c.allowed))
		require.NoError(t, err)
		args := accountArgs{Name: "ann", PasswordHash: secret.Hidden("$6$salt$hash")}
		state := accountState{exists: true, login: true, loginKey: c.key, logins: logins}
		_, err = args.planPassword(t.Context(), target, state)
		testkit.Refused(t, err, c.want)
	}
}

func TestAPathInUseIsNotTaken(t *testing.T) {
	users := func(*inuse.Host, string) []inuse.Use {
		return []inuse.Use{{Kind: "mount", Name: "/srv/a", Saw: "/srv/a is mounted"}}
	}
	for _, c := range []struct{ allowed, firm, want string }{
		{"", "", "/srv/a is mounted"},
		{"/srv/b", "", "/srv/a is mounted"},
		{"/srv/a", "", ""},
		{"/srv/a", "mount", "/srv/a is mounted"},
	} {
		k := taking{path: "/srv", users: users, allowed: strings.Fields(c.allowed), firm: c.firm}
		_, err := k.check(t.Context(), canned.New(t, canned.Says("# read links", "")).Target)
		testkit.Refused(t, err, c.want)
	}
}

func TestTheKernelMustHaveASetting(t *testing.T) {
	args := testkit.Args(t, newSysctl(), `values = { "vm.swappiness" = 10 }`).(*sysctlArgs)
	for want, answer := range map[string]transport.Result{
		"":            {Stdout: []byte("60\n")},
		"cannot stat": {Exit: 1, Stderr: []byte("sysctl: cannot stat /proc/sys/vm/swappiness")},
	} {
		_, err := args.planRunning(t.Context(), testkit.NewTarget(t, "pve1", nil), []transport.Result{answer}, nil, nil)
		testkit.Refused(t, err, want)
	}
}

func TestALineNeedsItsFile(t *testing.T) {
	canned.Table{
		"it is missing": {Refused: "the file does not exist"},
		"it is created": {Args: "create = true", Plans: "/srv/notes"},
	}.Run(t, newLine(), `path = "/srv/notes"; line = "a"`,
		canned.Says(canned.Anything, ""), canned.Says("/srv/notes", "/srv/notes\n0\n"))
}

func TestASettingMustLastBeyondABoot(t *testing.T) {
	atBoot := func(file string) canned.Fact {
		return canned.Says("cat-config", "# /etc/sysctl.d/"+file+"\nvm.swappiness = 60\n")
	}
	canned.Table{
		"an earlier file": {Given: atBoot("00-own.conf"), Plans: "set vm.swappiness"},
		"a later file":    {Given: atBoot("zzz-own.conf"), Refused: "zzz-own.conf is read later at boot"},
	}.Run(t, newSysctl(), `values = { "vm.swappiness" = 10 }`,
		canned.Says(sysctlFile, sysctlFile+"\n0\n"), canned.Says("sysctl -n", "60\n"))
}

func TestARepositoryIsNotListedTwice(t *testing.T) {
	const own = "Types: deb\nURIs: https://repo.example/apt\nSuites: trixie\nComponents: main\n"
	for line, want := range map[string]string{
		"deb https://repo.example/apt trixie main":   "with the same suite",
		"# deb https://repo.example/apt trixie main": "",
		"deb https://repo.example/apt bookworm main": "",
	} {
		state := repositoryState{codename: "trixie", sources: pve.SourceFiles{"/etc/apt/sources.list": line}.Sources()}
		_, err := aptRepositoryArgs{Name: "own"}.judge(testkit.NewTarget(t, "pve1", nil), state, own)
		testkit.Refused(t, err, want)
	}
}

func TestAMountPointThatHangsIsRefused(t *testing.T) {
	for want, reply := range map[string]testkit.Reply{
		"":                          {Stdout: fstab + "\n0\n"},
		"file systems that respond": {Err: &transport.TimeoutError{}},
	} {
		target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1").On("", reply))
		_, err := readMount(t.Context(), target, mountArgs{Path: "/srv"})
		testkit.Refused(t, err, want)
	}
}
