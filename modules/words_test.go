package modules_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// load reads one task. Its text begins with the module's name, and a semicolon and a space end a line.
func load(t *testing.T, task string) (doc *runbooks.Document, problems []string) {
	t.Helper()
	name, body, _ := strings.Cut(task, " ")
	dir := t.TempDir()
	site := fmt.Sprintf(`cluster "c" {; node "a" { address = "192.0.2.1" }; node "b" { address = "192.0.2.2" }; }; `+
		`runbook "r" {; cluster = cluster.c; task %q "one" {; %s; }; }; `, name, body)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "site.hcl"), []byte(strings.ReplaceAll(site, "; ", "\n")), 0o600))
	doc, diags := runbooks.Load(t.Context(), []string{dir}, runbooks.Options{Modules: all})
	for _, d := range diags {
		problems = append(problems, d.Detail)
	}
	return doc, problems
}

func TestEveryNameOfTheAPILeadsToItsArgument(t *testing.T) {
	tried := 0
	var try func(start, end string, body *schema.Body)
	try = func(start, end string, body *schema.Body) {
		for _, f := range body.Fields() {
			if _, ours := body.Field(f.API); f.API != "" && !ours {
				_, problems := load(t, start+f.API+" = null"+end)
				assert.Regexp(t, `Did you mean ("\w+" or )?"`+f.Name+`"`, strings.Join(problems, "\n"), start+f.API)
				tried++
			}
		}
		for _, b := range body.Blocks() {
			label := ""
			if b.Body.Fields()[0].Label {
				label = `"x"`
			}
			try(start+b.Name+" "+label+" {; ", "; }"+end, b.Body)
		}
	}
	for _, m := range modules.All() {
		try(m.Spec().Name+" ", "", m.Args())
	}
	require.Greater(t, tried, 70)
}

func TestTheWordsOfOthersGetOneMessageThatLeadsToOurs(t *testing.T) {
	const vm = "vm id = 100; "
	for task, want := range map[string]string{
		`vm vmid = 100`:                       `Did you mean "id"?`,
		vm + `node_name = "a"`:                `Did you mean "node"?`,
		vm + `ciuser = "a"`:                   `cloud_init { user = … }?`,
		vm + `scsi1 = "local-lvm:8"`:          `the block disk "scsi1" { … }?`,
		vm + `numa = 1`:                       `Did you mean options = { numa = … }?`,
		vm + `scsi_hardware = "lsi"`:          `options = { scsihw = … }?`,
		vm + `spice_enhancements = "x"`:       `options = { spice_enhancements = … }`,
		vm + `tag = 5`:                        `Did you mean "tags" or nic "<slot>" { vlan = … }?`,
		vm + `cpu {; type = "host"; }`:        `type becomes "cpu"`,
		vm + `disk { datastore_id = "a" }`:    `datastore_id becomes "storage"`,
		vm + `network_device { vlan_id = 5 }`: `nic "<slot>" { … }? In this block, vlan_id becomes "vlan".`,
		vm + `uefi { cores = 1 }`:             `"cores"? It belongs outside this block.`,
		vm + `state = "absent"`:               `Did you mean "ensure"?`,
		vm + `count = 3`:                      `for_each`,

		vm + `initialization {; user_account { keys = [] }; ip_config {; ipv6 { address = "auto" }; }; }`: `ssh_keys = … }; ` +
			`address becomes nic "<slot>" { address6 = … }.`,

		`container id = 100; template = "local:vztmpl/d.tar.zst"`: `not a string. Did you mean "image"?`,
		`firewall rule {; action = "drop"; sport = 1; }`:          `Did you mean "source_ports"?`,
		`ha_group nofailback = 1`:                                 `"failback"? It has the opposite meaning.`,
		`acl path = "/"; role = "a"; users = ["a@pve"]`:           `Did you mean "roles"?`,
		`lxc id = 100`: `Did you mean "container"?`,
		`proxmox_virtual_environment_haresource id = 100`: `Did you mean "ha_resource"?`,
		`community.proxmox.proxmox_kvm id = 100`:          `Did you mean "vm"?`,
		`ansible.builtin.lineinfile id = 100`:             `Did you mean "line"?`,
	} {
		_, problems := load(t, task)
		if assert.Len(t, problems, 1, task) {
			assert.Contains(t, problems[0], want, task)
		}
	}
}

func TestValuesInTheSpellingOfProxmoxMeanTheSame(t *testing.T) {
	argumentsOf := func(task string) string {
		doc, problems := load(t, task)
		require.Empty(t, problems, task)
		book, diags := doc.Runbook("r")
		require.Empty(t, diags)
		args, _, diags := book.Tasks()[0].Args(engine.Scope{})
		require.Empty(t, diags)
		text, err := json.Marshal(args)
		require.NoError(t, err)
		return string(text)
	}
	for theirs, ours := range map[string]string{
		`firewall policy_in = "DROP"; rule {; action = "ACCEPT"; direction = "OUT"; enabled = 0; protocol = "tcp"; ports = "22,80:90"; }`: `firewall ` +
			`policy_in = "drop"; rule {; action = "accept"; direction = "out"; enabled = false; protocol = "tcp"; ports = ["22", "80:90"]; }`,
		`vm id = 100; on_boot = 1; memory = "512"; tags = "a;b"; startup = "2,up=30"; disk "scsi0" { discard = "ignore" }`: `vm id = 100; ` +
			`on_boot = true; memory = 512; tags = ["a", "b"]; startup = { order = 2, up = 30 }; disk "scsi0" { discard = false }`,
		`storage type = "dir"; path = "/a"; content = "iso,images"; nodes = "a,b"`: `storage ` +
			`type = "dir"; path = "/a"; content = ["iso", "images"]; nodes = ["a", "b"]`,
		`backup_job schedule = "daily"; storage = "nas"; guests = "100,101"; compress = 0`: `backup_job ` +
			`schedule = "daily"; storage = "nas"; guests = [100, 101]; compress = "0"`,
		`vm id = "100"; nic "net0" { vlan = "20" }`:                       `vm id = 100; nic "net0" { vlan = 20 }`,
		`network bridge "br" {; vlan_aware = 1; vlans = [10, "20-30"]; }`: `network bridge "br" {; vlan_aware = true; vlans = ["10", "20-30"]; }`,
		`acl path = "/"; roles = "A,B"; groups = "ops"`:                   `acl path = "/"; roles = ["A", "B"]; groups = ["ops"]`,
		`container id = 100; features = "nesting=1"`:                      `container id = 100; features = { nesting = 1 }`,
		`role privileges = "VM.Audit VM.Console"`:                         `role privileges = ["VM.Audit", "VM.Console"]`,
	} {
		assert.Equal(t, argumentsOf(ours), argumentsOf(theirs))
	}
	for _, wrong := range []string{
		`vm id = 100; on_boot = 2`, `vm id = 100; startup = "up=1,up=2"`, `vm id = 100; cloud_init { ssh_keys = "ssh-ed25519 AAAA a" }`,
		`command argv = "ls -l"`, `firewall policy_in = "ALLOW"`, `backup_job guests = "100,web"`,
	} {
		_, problems := load(t, wrong)
		assert.NotEmpty(t, problems, wrong)
	}
}
