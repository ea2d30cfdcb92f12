package lab_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

func TestEverydayCommandsOfAdministrators(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := storageLab(t, func(s *lab.Spec) { s.Hosts[1].Exports = []storage.Export{{Kind: "cifs", Name: "VM Images"}} })
		for _, step := range []struct {
			line, want string
			code       int
		}{
			{"pveum user add ann@pve --groups ops", "create user failed: no such group 'ops'", 255},
			{"pveum group add ops && pveum user add ann@pve --groups ops --comment a:b && cat /etc/pve/user.cfg", "user:ann@pve:1:0::::a%3Ab::\n\ngroup:ops:ann@pve::", 0},
			{"pveum user add ann@pve", "user 'ann@pve' already exists", 255},
			{"pveum user modify ann@pve --enable 0 && pvesh get /access/users", `{"comment":"a:b","enable":0,"expire":0,"realm-type":"pve","userid":"ann@pve"}`, 0},
			{"pveum user list", "│ ann@pve  │ a:b ", 0},
			{"pveum acl modify /vms -user ann@pve -role Boss", "role 'Boss' does not exist", 255},
			{"pveum acl modify /vms -user ann@pve -group ops -role PVEAuditor && pveum user delete ann@pve && pveum acl list --output-format json",
				`[{"path":"/vms","propagate":1,"roleid":"PVEAuditor","type":"group","ugid":"ops"}]`, 0},
			{"pveum acl delete /vms -group ops -role PVEAuditor && pvesh get /access/acl", "[]", 0},
			{"pveum realm sync ldap", "not simulated", 255},
			{"pveum pool add web && qm clone 100 101 --pool web && pveum pool delete web", "not empty (contains VM 101)", 255},
			{"pveum user add bob", "does not look like a valid user name", 255},
			{"pveum user add bob@nope && pveum user delete eve@pve && pveum user delete root@pam && pveum user list", "root@pam", 0},
			{"pveum user token add bob@nope ci --comment a && pvesh get /access/users --full 1",
				`"tokens":[{"comment":"a","expire":0,"privsep":1,"tokenid":"ci"}],"userid":"bob@nope"`, 0},
			{"pveum user token add bob@nope ci", "tokenid: Token already exists.", 255},
			{"pveum acl modify vms//999/ --tokens 'bob@nope!ci' --users root@pam --roles NoAccess && pvesh get /access/acl",
				`[{"path":"/vms/999","propagate":1,"roleid":"NoAccess","type":"token","ugid":"bob@nope!ci"}]`, 0},
			{"pveum user delete bob@nope && pvesh get /access/acl && cat /etc/pve/priv/token.cfg", "[]\nbob@nope!ci ", 0},
			{"pveum acl modify /nonsense --groups ops --roles NoAccess", "invalid ACL path '/nonsense'", 255},
			{"pveum role add Old --privs VM.Monitor", "invalid privilege 'VM.Monitor'", 255},
			{"pvesh get /access/roles", `{"privs":"Datastore.Audit,Mapping.Audit,Pool.Audit,SDN.Audit,Sys.Audit,VM.Audit,` +
				`VM.GuestAgent.Audit","roleid":"PVEAuditor","special":1}`, 0},
			{"pveum pool add web/db && pveum pool modify web/db --vms 101", "VM 101 belongs already to pool 'web'", 255},
			{"echo 'Hello world!' | openssl passwd -5 -salt saltstring -stdin",
				"$5$saltstring$5B8vYYiY.CVt1RlTTf8KbXBH3hsxY/GNooZaBBGWEc5\n", 0},
			{"qm rollback 100 none 2>/dev/null; pvenode task list --errors --vmid 100", "snapshot 'none' does not exist", 0},
			{"pvesh get /nodes/pve1/tasks --errors --typefilter qmclone", "[]", 0},
			{"pvenode cert info --output-format json", `"filename":"pve-ssl.pem"`, 0},
			{"pvesh get /nodes", `"id":"node/pve1"`, 0},
			{"pvesh get /nodes/pve1/status", "pve-manager/9.1.8/", 0},
			{"pvesm add cifs win --server 192.0.2.9 --share 'VM Images' && cat /proc/mounts", `//192.0.2.9/VM\040Images /mnt/pve/win`, 0},
		} {
			got := onNode(t, l, "pve1", step.line)
			require.Contains(t, got.out+got.err, step.want, step.line)
			require.Equal(t, step.code, got.code, step.line)
		}
	})
}
