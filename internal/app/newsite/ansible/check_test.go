package ansible_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/newsite/ansible"
	"github.com/stretchr/testify/require"
)

func TestOneOddHostDoesNotStopTheRest(t *testing.T) {
	for odd, want := range map[string]string{
		`odd ansible_host="{{ lookup('dig', 'x') }}"`:       "odd is not imported: ansible_host is a template",
		`odd ansible_port="{{ vault_port }}"`:               "odd is not imported: ansible_port is a template",
		`odd ansible_ssh_common_args="-J {{ gate }}"`:       "odd is not imported: ansible_ssh_common_args is a template",
		`odd ansible_host=192.0.2.300`:                      "not a valid IP address",
		`odd ansible_port=ssh`:                              "invalid port",
		`odd ansible_host=192.0.2.1`:                        "odd is not imported or added to its groups: it has the same address as pve1",
		`odd ansible_ssh_common_args="-J me@gate:99999"`:    "odd is not imported",
		"odd motd='a\n[web]\nodd":                           "line 2: a quote is not closed",
		`odd[9:1]`:                                          "a host is not imported",
		`broken`:                                            "line 2 is indented with a tab",
		`odd ansible_connection=community.general.lxc_host`: "not SSH",
	} {
		site, s := files{
			"hosts": "[other]\n" + odd + "\n[pve]\npve1 ansible_host=192.0.2.1\n", "host_vars/broken.yml": "a:\n\tb: 1\n",
		}.site(t, "pve")
		require.Len(t, site.Hosts, 1, odd)
		require.Equal(t, "pve1", site.Hosts[0].Name, odd)
		require.Contains(t, strings.Join(s.Notes, "\n"), want, odd)
	}
}

func TestAClusterKeepsTheNodesThatItCanHave(t *testing.T) {
	site, s := files{"hosts": "[pve]\npve\n192.0.2.7\nb.east\nb.west\n", "proxmox.yml": "plugin: proxmox\n"}.site(t, "pve")
	require.Equal(t, "pve-cluster", site.Clusters[0].Name)
	require.Equal(t, []string{"pve", "b"}, site.Clusters[0].Nodes)
	require.Len(t, site.Hosts, 4)
	for _, want := range []string{"192.0.2.7 is not imported as a node", "b.west is not imported as a node", "proxmox.yml is not imported"} {
		require.Contains(t, strings.Join(s.Notes, "\n"), want)
	}
}

func TestAClusterWithoutNodesDoesNotStopTheRest(t *testing.T) {
	for _, hosts := range []string{"192.0.2.7\n192.0.2.8\n", "pve1.west\npve2.west\n", "pve1.east\n", ""} {
		site, s := files{"hosts": "[east]\npve1.east\npve2.east\n[west]\n" + hosts}.site(t, "east", "west")
		require.Len(t, site.Clusters, 1, hosts)
		require.Equal(t, []string{"pve1", "pve2"}, site.Clusters[0].Nodes, hosts)
		require.Contains(t, strings.Join(s.Notes, "\n"), "the cluster west is not imported", hosts)
	}
}

func TestBareAddressesAreImportedAsHosts(t *testing.T) {
	site, s := files{"hosts": "[pve]\n192.0.2.1"}.site(t, "pve")
	require.Len(t, site.Hosts, 1)
	require.Contains(t, strings.Join(s.Notes, "\n"), "list the host by its name")
}

func TestABrokenFileOfAGroupDoesNotStopTheRest(t *testing.T) {
	for _, broken := range []string{"a:\n\tb: 1\n", "- a list\n", "a: 'open\n", "\x00\x01"} {
		site, s := files{
			"hosts": "[web]\nh\n", "group_vars/web.yml": broken,
			"group_vars/all/a.yml": broken, "group_vars/all/b.yml": "kept: 1\nguessed: '{{ a | default(2) }}'\n",
		}.site(t)
		require.Contains(t, site.Hosts[0].Vars, "kept", broken)
		require.NotContains(t, site.Hosts[0].Vars, "guessed", broken)
		require.Regexp(t, `group all are not imported.*a\.yml(?s:.*)group web are not imported.*web\.yml`, strings.Join(s.Notes, "\n"))
	}
}

func TestAnEmptyStringIsAnEmptyDefinition(t *testing.T) {
	site, _ := files{"hosts.yml": "all:\n  vars: ''\n  children: ''\n  hosts:\n    a: ''\n"}.site(t)
	require.Len(t, site.Hosts, 1)
}

func TestTemplates(t *testing.T) {
	for value, want := range map[string]string{
		`!unsafe "{{ name }} {% x"`:               `"{{ name }} {% x"`,
		`!unsafe ["{{ name }}"]`:                  `["{{ name }}"]`,
		`"{{ literal }}!"`:                        `"{{ name }}!"`,
		`"{% raw %}{{guestname}}{% endraw %}"`:    `"{{guestname}}"`,
		`"{{ '{{' }}vmid{{ '}}' }}"`:              `"{{vmid}}"`,
		`"{{ net.a['b'] }}"`:                      `5`,
		`"{{ missing | default(22) }}"`:           `22`,
		`"{{ name | d('other') }}"`:               `"n"`,
		`"{{ ansible_hostname | default('x') }}"`: ``,
		`"{{ name | upper }}"`:                    ``,
		`"a{# comment #}"`:                        ``,
	} {
		vars := "name: first\nname: n\nnet: {a: {b: 5}}\nliteral: !unsafe '{{ name }}'\nv: " + value
		site, s := files{"hosts": "h", "group_vars/all.yml": vars}.site(t)
		if want == "" {
			require.NotContains(t, site.Hosts[0].Vars, "v", value)
			require.Contains(t, strings.Join(s.Notes, "\n"), "the variable v is not imported", value)
			continue
		}
		require.JSONEq(t, `{"name": "n", "net": {"a": {"b": 5}}, "literal": "{{ name }}", "v": `+want+`}`, varsOf(t, site.Hosts[0]), value)
	}
}

func TestNoFormOfASecretIsCopied(t *testing.T) {
	for _, vars := range []string{
		"pbs_encryption_key: hunter2", "discord_webhook: https://x/hunter2", "apiKey: hunter2", "snmp_community: hunter2",
		"env: [{name: DB_PASSWORD, value: hunter2}]", "mount: user=a,password=hunter2", "url: https://x/message?token=hunter2",
		"admin: hunter2\nroot_password: '{{ admin }}'", "x: $6$salt$hunter2hunter2", "x: hunter2Qm9vb2xvbmdyYW5kb20",
		"db: {pass: hunter2}\nx: '{{ db.pass }}'", "secrets: {a: hunter2}\nx: '{{ secrets.a }}'", "keys: [hunter2]",
		"rootpw: hunter2", "ldap: {bindpw: hunter2}", "x: ipmitool -H bmc -U ADMIN -P hunter2 power on",
		"x: sshpass -p hunter2 ssh nas", "x: mysqldump -uroot -phunter2 db", "x: redis-cli -a hunter2 save",
		"x: curl -su me:hunter2 https://x", "x: smbclient //nas/a -U me%hunter2",
	} {
		_, s := files{"hosts": "h", "group_vars/all.yml": vars}.site(t)
		notes := strings.Join(s.Notes, "\n")
		require.NotContains(t, string(s.HCL)+notes, "hunter2", vars)
		require.Contains(t, notes, "looks like a secret", vars)
	}
	const harmless = "ssh_key: ~/.ssh/id\nadmin_key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAA\npassword_file: /etc/pw\nkeyboard: de\n" +
		"pci_passthrough: all\nsysctl: [{key: vm.swappiness, value: 1}]\n" +
		"a: ipmitool -H bmc -p 623 -E sel\nb: mysql -P 3306 -p db\nc: curl -u me https://x\nd: sshpass -e ssh -p 22 nas\n"
	site, _ := files{"hosts": "h", "group_vars/all.yml": harmless}.site(t)
	require.Len(t, site.Hosts[0].Vars, 10)
}

func TestLoginsFollowAnsible(t *testing.T) {
	dir := files{
		"ansible.cfg": "[defaults]\nremote_user = deploy ; all\nremote_port: 2222\nprivate_key_file = ./id\nhash_behaviour = merge\n" +
			"[privilege_escalation]\nbecome = True\n",
		"inventories/prod/hosts": "a\nb ansible_user=root\n" +
			`c ansible_ssh_private_key_file="{{ lookup('env', 'HOME') }}/.ssh/c" ` +
			`ansible_ssh_common_args='-o ProxyCommand="ssh -W %h:%p -q me@gate"'`,
		"inventories/prod/group_vars/all.yml": "net: {a: 1}",
		"inventories/prod/host_vars/a.yml":    "net: {b: 2}",
	}.write(t)
	inv, err := ansible.Load(filepath.Join(dir, "inventories/prod/hosts"), ansible.Env{})
	require.NoError(t, err)
	s, err := inv.Site(t.Context(), nil, load)
	require.NoError(t, err)
	hosts := loaded(t, s).Hosts
	a := hosts[0].SSH
	require.Equal(t, []any{"deploy", 2222, "sudo", []string{filepath.Join(dir, "id")}}, []any{a.User, a.Port, a.Become.Method, a.IdentityFiles})
	require.JSONEq(t, `{"net": {"a": 1, "b": 2}}`, varsOf(t, hosts[0]))
	require.NotEqual(t, "sudo", hosts[1].SSH.Become.Method, "root need not become root")
	require.Regexp(t, `identity_file = "~/.ssh/c"\s+jump += \["me@gate"\]`, string(s.HCL))
}

func TestAProxyCommandKeepsThePortOfItsJumpHost(t *testing.T) {
	for command, want := range map[string]string{
		"ssh -W %h:%p -q me@gate -p 2222": "me@gate:2222",
		"ssh -p2222 -W %h:%p me@gate":     "me@gate:2222",
		"ssh me@gate -W %h:%p":            "me@gate",
	} {
		_, s := files{"hosts": `a ansible_ssh_common_args='-o ProxyCommand="` + command + `"'`}.site(t)
		require.Contains(t, string(s.HCL), `["`+want+`"]`, command)
		require.NotRegexp(t, `port += 2222`, string(s.HCL), command)
	}
}
