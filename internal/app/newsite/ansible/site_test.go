package ansible_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/newsite/ansible"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

type files map[string]string

func (f files) write(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range f {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func (f files) convert(t *testing.T, clusters ...string) (ansible.Site, error) {
	t.Helper()
	inv, err := ansible.Load(f.write(t), ansible.Env{})
	if err != nil {
		return ansible.Site{}, err
	}
	return inv.Site(t.Context(), clusters, load)
}

func load(ctx context.Context, text []byte) diag.List {
	const file = "/unsaved/site.hcl"
	_, problems := runbooks.Load(ctx, []string{file}, runbooks.Options{Unsaved: map[string][]byte{file: text}})
	return problems
}

// site converts the files, and reads the result as pxrun would.
func (f files) site(t *testing.T, clusters ...string) (*inventory.Site, ansible.Site) {
	t.Helper()
	s, err := f.convert(t, clusters...)
	require.NoError(t, err)
	return loaded(t, s), s
}

func loaded(t *testing.T, s ansible.Site) *inventory.Site {
	t.Helper()
	doc, problems := runbooks.Load(t.Context(), []string{files{"site.hcl": string(s.HCL)}.write(t)}, runbooks.Options{})
	require.False(t, problems.HasErrors(), "%v\n%s", problems, s.HCL)
	return doc.Site
}

func varsOf(t *testing.T, h inventory.Host) string {
	t.Helper()
	text, err := ctyjson.SimpleJSONValue{Value: cty.ObjectVal(h.Vars)}.MarshalJSON()
	require.NoError(t, err)
	return string(text)
}

const asINI = `
[pve]
pve[09:10].example.com:2222
[web]
web-b ansible_host=192.0.2.2 port=8080 # the second
web-a ansible_host=192.0.2.1 ansible_ssh_common_args='-o ProxyJump=me@gate'
[prod:children]
pve
web
[prod:vars]
port=80
[all:vars]
ansible_user=admin
ansible_become=true
`

const asYAML = `
all:
  vars: {ansible_user: admin, ansible_become: yes}
  children:
    prod:
      vars: {port: 80}
      children:
        pve:
          hosts:
            pve[09:10].example.com: {ansible_port: 2222}
        web:
          hosts:
            web-b: {ansible_host: 192.0.2.2, port: 8080}
            web-a: {ansible_host: 192.0.2.1, ansible_ssh_extra_args: -J me@gate}
`

func TestBothFormatsGiveTheSameSite(t *testing.T) {
	site, fromINI := files{"hosts": asINI}.site(t, "pve=east")
	_, fromYAML := files{"hosts": "\ufeff" + strings.ReplaceAll(asYAML, "\n", "\r\n")}.site(t, "pve=east")
	require.Equal(t, fromINI, fromYAML)
	require.Empty(t, fromINI.Notes)
	require.Equal(t, []string{"pve09", "pve10"}, site.Clusters[0].Nodes)
	require.Equal(t, []string{"pve09", "pve10", "web-b", "web-a"}, site.Groups[0].Hosts)
	node := site.Hosts[1]
	require.Equal(t, []any{"pve10.example.com", "admin", 2222, "sudo"}, []any{node.Address, node.SSH.User, node.SSH.Port, node.SSH.Become.Method})
	require.JSONEq(t, `{"port": 8080}`, varsOf(t, site.Hosts[2]))
	require.Contains(t, string(fromINI.HCL), `jump = ["me@gate"]`)
}

func TestVariablesKeepAnsiblesPrecedence(t *testing.T) {
	site, _ := files{
		"hosts": `[z]
h own=inline filed=inline
[b]
h
[a]
h
[deep]
h
[a:children]
deep
[z:vars]
name=z
priority=z
depth=z
[b:vars]
name=b
[a:vars]
ansible_group_priority=5
priority=a
depth=a
[deep:vars]
depth=deep
file=inline
`,
		"group_vars/all/main.yml": "file: all\nown: all\nurl: 'http://{{ inventory_hostname }}/{{name}}'\n",
		"host_vars/h.yaml":        "filed: file\n",
	}.site(t)
	require.JSONEq(t, `{"name": "z", "priority": "a", "depth": "deep", "file": "all", "own": "inline", "filed": "file", "url": "http://h/z"}`, varsOf(t, site.Hosts[0]))
}

func TestValuesInINIArePythonLiterals(t *testing.T) {
	for text, want := range map[string]string{
		`5`: `5`, `0644`: `"0644"`, `True`: `true`, `true`: `"true"`, `"a b" # c`: `"a b"`, `a # c`: `"a # c"`, `1.2.3`: `"1.2.3"`, ``: `""`,
		`['a', 1,]`: `["a", 1]`, `[a]`: `"[a]"`, `{'for': False}`: `{"for": false}`, `80,443`: `[80, 443]`, `${HOME} %{x}`: `"${HOME} %{x}"`,
	} {
		site, _ := files{"hosts": "h\n[all:vars]\nv = " + text}.site(t)
		require.JSONEq(t, `{"v": `+want+`}`, varsOf(t, site.Hosts[0]), text)
	}
}

func TestSecretsAndTemplatesAreLeftOutAndNamed(t *testing.T) {
	site, s := files{
		"hosts":              "a ansible_password=hunter1 size='{{ 1 + 1 }}'\nb ansible_password=hunter2\nwin ansible_connection=winrm\n",
		"host_vars/b":        "$ANSIBLE_VAULT;1.1;AES256\n00\n",
		"group_vars/all.yml": "size: 1\ndb_password: hunter3\ndsn: 'x{{ db_password }}'\nusers: [{token: hunter4}]\nloop: '{{ loop }}'\nk: !vault |\n  $ANSIBLE_VAULT;hunter5\n",
	}.site(t)
	notes := strings.Join(s.Notes, "\n")
	require.NotContains(t, string(s.HCL)+notes, "hunter")
	for _, want := range []string{"b is encrypted", "SSH_PASSWORD_2 to the ssh password of b", "win is not imported", "dsn is not imported", "users is", "loop is", "k is"} {
		require.Contains(t, notes, want)
	}
	require.True(t, site.Hosts[0].Vars["size"].IsNull())
	require.JSONEq(t, `{"size": 1}`, varsOf(t, site.Hosts[1]))
}

func TestNamesThatASiteCannotHaveAreReplaced(t *testing.T) {
	site, s := files{"hosts": "[db]\ndb\n[2001:db8::1]:22\n[1.rack]\nnodes\n[all:vars]\nansible_user=root\n"}.site(t)
	require.Equal(t, "2001:db8::1", site.Hosts[1].Address)
	require.Equal(t, []string{
		"the host 2001:db8::1 is renamed to 2001-db8-1, because its name is not valid in a site",
		"the host nodes is renamed to host-nodes, because its name is not valid in a site",
		"the group 1.rack is renamed to group_1_rack, because its name is not valid in a site",
		"the group db is renamed to db_group, because its name is already in use",
	}, s.Notes)
}

func TestErrorsNameTheirCause(t *testing.T) {
	for text, want := range map[string]string{
		"":                                     "has no hosts",
		"h\nh motd=a b":                        "hosts: line 2: expected NAME=VALUE",
		"h a='b":                               "quote is not closed",
		"h[1:9999][1:9999]":                    "invalid range",
		"[a:children]\nb\n[b:children]\na":     `line 4: the group "a" would contain itself`,
		"plugin: community.proxmox.proxmox\n":  "dynamic inventory",
		"pve:\n  hosts:\n    - a\n":            "line 3: expected entries of the form \"NAME:\"",
		"pve: &a\n  children: {b: *a}\n":       "nested",
		"h ansible_host='{{ lookup(\"x\") }}'": "h is not imported: ansible_host is a template",
		"[pvee]\nh":                            `Did you mean "pvee"`,
	} {
		_, err := files{"hosts": text}.convert(t, "pve")
		require.ErrorContains(t, err, want, text)
	}
}

func FuzzImportGivesValidHCL(f *testing.F) {
	f.Add(asINI)
	f.Add(asYAML)
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := (files{"hosts": text}).convert(t); err == nil && s.Hosts < 100 {
			site, _ := files{"hosts": text}.site(t)
			require.Len(t, site.Hosts, s.Hosts)
		}
	})
}
