package system

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWhatACompleteListOfAccountsRevokes(t *testing.T) {
	const (
		key     = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB"
		rootKey = "/etc/passwd:root:x:0:0::/root:/bin/bash\n/root/.ssh/authorized_keys:" + key
		ben     = "/etc/passwd:ben:x:1000:1000::/home/ben:/bin/bash\n/etc/group:adm:x:4:ben\n" +
			"/etc/sudoers.d/pxrun-ben:ben ALL=" + everything + "\n/home/ben/.ssh/authorized_keys2:" + key
	)
	parsed, _ := sshkey.Parse(key)
	task := func(module string, pairs ...string) rights.Task {
		values := map[string][]string{}
		for i := 0; i < len(pairs); i += 2 {
			values[pairs[i]] = pairs[i+1 : i+2]
		}
		return rights.Task{Runbook: "other", Module: module, Values: values, Unknown: values["unknown"]}
	}
	off := func(task rights.Task) rights.Task {
		task.Off = true
		return task
	}
	for name, c := range map[string]struct {
		host    string
		task    rights.Task
		revoked string
	}{
		"a leaver":        {host: ben, revoked: "ben"},
		"only the name":   {ben, task("account", "name", "ben"), "ben/sudo ben/groups/adm ben/keys/"},
		"a pam user":      {ben, task("user", "id", "ben@pam"), "ben/sudo ben/groups/adm ben/keys/"},
		"all declared":    {ben, task("account", "name", "ben", "sudo", "true", "groups", "adm", "ssh_keys", key+" new"), ""},
		"unknown keys":    {ben, task("account", "name", "ben", "unknown", "ssh_keys"), "ben/sudo ben/groups/adm"},
		"unknown name":    {ben, task("account", "unknown", "name"), ""},
		"kept":            {ben, task(accountsComplete, "keep", "b*"), ""},
		"pxrun's account": {host: ben + "\nlogin  ben"},
		"an orphan rule":  {host: "/etc/sudoers.d/pxrun-a+b:a.b ALL=" + everything, revoked: "a.b/sudo"},
		"a package":       {host: "/etc/passwd:ceph:x:64045:64045::/var/lib/ceph:/bin/false\n/etc/sudoers.d/ceph:ceph ALL=/bin/x"},
		"a key of root":   {host: rootKey, revoked: "root/keys/"},
		"a node's key":    {host: rootKey + " root@pve2\nnodes pve1 pve2"},
		"pxrun's key":     {host: rootKey + "\nlogin " + parsed.Fingerprint + " root"},
		"perhaps its key": {host: rootKey + "\nlogin  root"},
		"a renamed node":  {host: rootKey + " root@old\n" + nodeKeyFile + ":" + key},
		"switched off":    {ben, off(task("account", "name", "ben")), ""},
		"its user is off": {ben, off(task("user", "id", "ben@pam")), ""},
		"a line task":     {rootKey, task("line", "path", clusterKeys), ""},
	} {
		var revoked []string
		for _, e := range undeclaredAccounts(parseHolders("login SHA256:x root\n"+c.host), rights.Tasks{c.task}) {
			for _, r := range lists.Filter(e.rights, rights.Right.Revocable) {
				revoked = append(revoked, strings.NewReplacer("account/", "", parsed.Fingerprint, "").Replace(r.Object))
			}
		}
		assert.Equal(t, c.revoked, strings.Join(revoked, " "), name)
	}
}

func TestARecoveryRemovesNoAccount(t *testing.T) {
	changes, err := planAccountsComplete(t.Context(), canned.New(t, canned.InRecovery).Target, accountsCompleteArgs{})
	require.NoError(t, err)
	require.Empty(t, changes)
}

func TestAccessThatIsShownAndStays(t *testing.T) {
	const (
		key     = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE"
		ben     = "/etc/passwd:ben:x:1000:27::/home/ben:/bin/bash\n"
		service = "/etc/passwd:svc:x:999:999::/srv:/bin/bash\n"
		root    = "/etc/passwd:root:x:0:0::/root:/bin/bash\n" + nodeKeyFile + ":" + key + "C\n"
	)
	tasks := rights.Tasks{{Module: "account", Values: map[string][]string{"name": {"ben"}, "groups": {"ops"}}}}
	for want, out := range map[string]string{
		"ALL=ALL of the group ops":    ben + "/etc/group:ops:x:5:ben\n/etc/sudoers.d/x:%ops ALL=ALL",
		"ALL=ALL of the group sudo":   ben + "/etc/group:sudo:x:27:\n/etc/sudoers:%sudo ALL=ALL",
		"svc is in the group sudo":    service + "/etc/group:sudo:x:27:svc",
		"svc can log in":              service + "/srv/.ssh/authorized_keys:" + key + "B",
		"the key has the node's name": root + "/root/.ssh/authorized_keys:" + key + "B root@pve1",
	} {
		host := parseHolders("login SHA256:x root\nnodes pve1\n" + out)
		host.node = "pve1"
		found := undeclaredAccounts(host, tasks)
		require.Len(t, found, 1, want)
		assert.Contains(t, found[0].rights[0].Line(), want)
		assert.False(t, found[0].rights[0].Revocable(), want)
	}
}

func TestAnAccountThatCannotBeRemovedIsLocked(t *testing.T) {
	c := canned.New(t, canned.Exits("userdel", 8, "", "user ben is currently used by process 7"), canned.Says("usermod", ""))
	removal := accountArgs{Name: "ben"}.removal("pve1", accountState{exists: true})
	require.ErrorContains(t, removal[0].Apply(t.Context(), c.Target), "locked against new logins")
	require.Contains(t, c.Writes(), "usermod -L -e 1 ben")
}
