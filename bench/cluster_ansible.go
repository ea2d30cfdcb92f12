package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
)

// Each user and VM is a host of the inventory, so that Ansible works on several at once.
const (
	ansibleConfig = `[defaults]
forks = 5
inventory = hosts
gathering = explicit
[connection]
pipelining = true
`
	ansibleHosts = `[users]
%[1]s[0:%[2]d]
[guests]
%[1]s[%[3]d:%[4]d]
[all:vars]
ansible_connection=local
ansible_python_interpreter={{ ansible_playbook_python }}
`
	ansiblePlays = `- hosts: users
  tags: users
  module_defaults: &login
    group/community.proxmox.proxmox:
      {api_host: %[1]q, api_user: %[2]q, api_token_id: bench, api_token_secret: %[3]q, validate_certs: false}
  tasks:
  - community.proxmox.proxmox_user: {userid: "{{ inventory_hostname }}@pve"}
- hosts: guests
  tags: guests
  module_defaults: *login
  tasks:
  - community.proxmox.proxmox_kvm:
      {node: %[4]q, vmid: "{{ inventory_hostname.split('-')[-1] }}", name: "{{ inventory_hostname }}", memory: 128}
- hosts: users[0]
  tags: status
  module_defaults: *login
  tasks:
  - community.proxmox.proxmox_node_info:
  - community.proxmox.proxmox_vm_info:
`
)

// withAnsible uses the collection community.proxmox, which calls the API. Its plan is a second run, which changes
// nothing: proxmox_kvm has no check mode.
func (c *cluster) withAnsible(ctx context.Context, job string) ([][]string, error) {
	if job == jobs[0] {
		if err := c.prepareAnsible(ctx); err != nil {
			return nil, err
		}
	}
	tags := map[string]string{createUsers: "users", createGuests: "guests", planSite: "users,guests", showStatus: "status"}
	return [][]string{{
		"env", "ANSIBLE_CONFIG=" + c.file("ansible.cfg"), "ansible-playbook", "--tags", tags[job], c.file("plays.yml"),
	}}, nil
}

// prepareAnsible makes a token, which goes with its user when the cluster is cleaned, and writes Ansible's files.
func (c *cluster) prepareAnsible(ctx context.Context) error {
	answer, err := c.ssh(ctx, fmt.Sprintf("pveum user add %[1]s && pveum acl modify / --users %[1]s --roles Administrator &&"+
		" pveum user token add %[1]s bench --privsep 0 --output-format json", apiUser))
	if err != nil {
		return err
	}
	var token struct{ Value string }
	if err := json.Unmarshal([]byte(answer), &token); err != nil {
		return fmt.Errorf("read the new token: %w", err)
	}
	for name, text := range map[string]string{
		"ansible.cfg": ansibleConfig,
		"hosts":       fmt.Sprintf(ansibleHosts, prefix, users-1, firstGuest, firstGuest+guests-1),
		"plays.yml":   fmt.Sprintf(ansiblePlays, strings.TrimPrefix(c.login, "root@"), apiUser, token.Value, c.node),
	} {
		if err := os.WriteFile(c.file(name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}
