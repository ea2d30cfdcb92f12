package access

import (
	"os"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// populated is a cluster in which ann@pve is the only administrator beside root, and guest 100 is in the pool web.
func populated(t *testing.T, facts ...canned.Fact) *reconcile.Session {
	target := canned.New(t,
		canned.Says(realms.Path, `[{"realm":"pam"},{"realm":"pve"},{"realm":"corp"},{"realm":"old"}]`),
		canned.Says(realms.Path+"/corp", `{"type":"ad","case-sensitive":0}`),
		withUsers(`{"userid":"root@pam","enable":1},{"userid":"Bob@corp","enable":1}`),
		canned.Says(roles.Path, `[{"roleid":"Administrator","privs":"Permissions.Modify,VM.Audit"}]`),
		canned.Says(aclPath, `[{"path":"/","type":"user","ugid":"ann@pve","roleid":"Administrator","propagate":1}]`),
		canned.Says(guests.Path, `[{"vmid":100},{"vmid":101}]`),
		canned.Says(`\*pool:`, "pool:web::100::\npool:team::::\npool:team/a::::\npool:tenant::::vnet/zone1/lan7:\n"),
		canned.All(facts...),
	).Target
	return &reconcile.Session{Node: "pve1", Conn: target.Conns["pve1"], Target: target}
}

// withUsers are the users beside ann@pve.
func withUsers(others string) canned.Fact {
	return canned.Says(usersPath, `[{"userid":"ann@pve","enable":1},`+others+"]")
}

func creating(key string, values object.Values) reconcile.Step {
	return reconcile.Step{Action: module.Create, Want: object.Object{Key: key, Values: values}}
}

func deleting(key string) reconcile.Step {
	return reconcile.Step{Action: module.Delete, Want: object.Object{Key: key, Absent: true}, Have: object.Values{}}
}

func TestTheLastAdministratorKeepsHerRights(t *testing.T) {
	noRoot := withUsers(`{"userid":"root@pam","enable":0}`)
	for _, c := range []struct {
		given               canned.Fact
		user, allowed, want string
	}{
		{nil, "Bob@corp", "", ""},
		{nil, "ann@pve", "", "the last administrator other than root@pam: ann@pve"},
		{nil, "ann@pve", "Bob@corp", "the last administrator other than root@pam: ann@pve"},
		{nil, "ann@pve", "ann@pve", ""},
		{noRoot, "ann@pve", "ann@pve", "nobody could administer the cluster"},
	} {
		entry := forecast.Object{Kind: acls.Name, Key: "/:user:" + c.user + ":Administrator"}
		revoke := []module.Change{{Action: module.Delete, Intent: entry}}
		_, err := keepAdministrators(t.Context(), populated(t, c.given), Guard{strings.Fields(c.allowed)}, revoke)
		testkit.Refused(t, err, c.want)
	}
}

func TestWhichPathsGetNoPermissions(t *testing.T) {
	for path, want := range map[string]string{
		"/nodes/pve2": "",
		"/nodes/pve9": "there is no node pve9",
		"/guests/100": "not a valid ACL path",
	} {
		testkit.Refused(t, checkPath(t.Context(), populated(t), aclArgs{}, path), want)
	}
}

func TestWhichChangesOfPoolsAreRefused(t *testing.T) {
	for _, c := range []struct {
		step reconcile.Step
		args poolArgs
		want string
	}{
		{creating("db", object.Values{"vms": "101"}), poolArgs{}, ""},
		{creating("db", object.Values{"vms": "100"}), poolArgs{}, "guest 100 is in pool web"},
		{creating("db", object.Values{"vms": "100"}), poolArgs{TakeFrom: []string{"web"}}, ""},
		{creating("1st", nil), poolArgs{}, "does not start with a letter"},
		{deleting("team/a"), poolArgs{}, ""},
		{deleting("team"), poolArgs{Release: true}, "the pool contains pool team/a"},
		{deleting("web"), poolArgs{}, "the pool has the members 100"},
		{deleting("web"), poolArgs{Release: true}, ""},
		{deleting("tenant"), poolArgs{}, "the pool has the members vnet/zone1/lan7"},
		{deleting("tenant"), poolArgs{Release: true}, ""},
	} {
		testkit.Refused(t, checkPool(t.Context(), populated(t), c.args, c.step), c.want)
	}
}

func TestWhichChangesOfRealmsAreRefused(t *testing.T) {
	for want, step := range map[string]reconcile.Step{
		"":                        deleting("old"),
		"such as Bob@corp":        deleting("corp"),
		"has a line break":        creating("new", object.Values{"comment": "a\nb"}),
		"does not specify a type": creating("new", nil),
		"domain is not set":       creating("new", object.Values{"type": "ad", "server1": "dc"}),
		"no parameter client-id":  creating("new", object.Values{"type": "pve", "client-id": "x"}),
	} {
		testkit.Refused(t, checkRealm(t.Context(), populated(t), realmArgs{}, step), want)
	}
}

func TestWhichRolesAreRefused(t *testing.T) {
	builtIn := reconcile.Step{Action: module.Update, Have: object.Values{"special": "1"}}
	for _, c := range []struct {
		step            reconcile.Step
		privilege, want string
	}{
		{creating("Viewer", nil), "VM.Audit", ""},
		{creating("Viewer", nil), "VM.Look", "does not support the privilege VM.Look"},
		{creating("pveViewer", nil), "VM.Audit", "are reserved"},
		{builtIn, "VM.Audit", "the role is built in"},
	} {
		args := roleArgs{Privileges: []string{c.privilege}}
		testkit.Refused(t, checkRole(t.Context(), populated(t), args, c.step), c.want)
	}
}

func TestWhichUsersAreNotCreated(t *testing.T) {
	for want, step := range map[string]reconcile.Step{
		"":                       creating("eve@corp", object.Values{"email": "eve@example.com"}),
		"as an email address":    creating("eve@pve", object.Values{"email": "Eve <eve@example.com>"}),
		"the past:":              creating("eve@pve", object.Values{"expire": "1999-01-01"}),
		"is not ASCII":           creating("zoë@pve", nil),
		"a comma or semicolon":   creating("a,b@pve", nil),
		"its realm ignores case": creating("bob@corp", nil),
	} {
		testkit.Refused(t, checkUser(t.Context(), populated(t), userArgs{}, step), want)
	}
}

func TestWhereATokensSecretIsNotWritten(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("notes", []byte("something else"), 0o600))
	for _, c := range []struct {
		args tokenArgs
		want string
	}{
		{tokenArgs{SecretFile: "new"}, ""},
		{tokenArgs{SecretFile: "missing/new"}, "a file that can be written"},
		{tokenArgs{SecretFile: "notes"}, "contains something other"},
		{tokenArgs{SecretFile: "notes", ReplaceFile: true}, ""},
		{tokenArgs{SecretFile: "taken"}, "an earlier task writes taken too"},
	} {
		target := testkit.NewTarget(t, "pve1", nil)
		write := module.Change{Action: module.Update, Intent: pathOf(tokenArgs{SecretFile: "taken"})}
		target.Earlier = []module.Planned{traits.Planned("api_token", traits.Of(apiToken()).Effects, write)}
		_, err := planFile(&reconcile.Session{Target: target}, c.args, secret.New("present"), false)
		testkit.Refused(t, err, c.want)
	}
}

func TestARotationNamesTheSecretThatGoes(t *testing.T) {
	for rotate, want := range map[string]string{fingerprint(secret.New("former")): "", "yes": "not the fingerprint"} {
		changes, err := planRotation(t.Context(), populated(t), tokenArgs{Rotate: rotate}, secret.New("present"))
		testkit.Refused(t, err, want)
		assert.Empty(t, changes)
	}
}
