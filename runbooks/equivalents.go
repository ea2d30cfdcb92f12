package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// equivalents maps names from Terraform and Ansible, separated by spaces, to what pxrun has instead.
type equivalents map[string]string

// hint is a sentence to append to a message, or "".
func (e equivalents) hint(name string) string {
	for names, text := range e {
		if slices.Contains(strings.Fields(names), name) {
			return " " + text
		}
	}
	return ""
}

// keywordEquivalents are for arguments and blocks, wherever they are written.
var keywordEquivalents = equivalents{
	"count":                               "To repeat a task, use for_each = range(3) and each.value. To make a task optional, use when = <condition>.",
	"loop with_items with_dict with_list": "To repeat a task, use for_each = [ … ] and each.value.",
	"depends_on": "Tasks run in file order, so put a task below the tasks that it depends on. " +
		"To react to a change, use when = task.<name>.changed.",
	"become become_user become_method sudo ansible_become": `To run as root, put become { method = "sudo" } in the ssh block of the host or cluster, ` +
		`or in a top-level ssh block. To run a command or script as another user, set user = "<name>" in its task.`,
	"remote_src":                       `To copy a file on the host, set remote_source = "<path>" in a file task.`,
	"register":                         "Results are available to later tasks automatically: task.<name>.stdout, task.<name>.changed.",
	"notify handler handlers triggers": "Instead of a handler, add a later task with when = task.<name>.changed.",
	"ignore_errors":                    `Use on_failure = "ignore".`,
	"failed_when": `Only command and script tasks support this argument, as in failed_when = result.exit > 1. ` +
		`For other tasks, use on_failure = "ignore" or an assert task.`,
	"changed_when": `Only command and script tasks support this argument, as in changed_when = result.stdout != "". ` +
		`Other modules detect their changes.`,
	"block rescue always":        `Group the tasks of a runbook with block "<name>" { … }, which can end with rescue { … } and always { … }.`,
	"set_fact":                   "Put locals { <name> = … } in the runbook, and use local.<name>. A local value can use self and earlier results.",
	"debug":                      `To print a value, use task "debug" "<name>" { value = … }.`,
	"retries until":              "Use a retry block in the task, and set \"attempts\" and \"delay\". Alternatively, use a wait_for task.",
	"serial max_fail_percentage": `Put the tasks in rolling "<name>" { … } and set its arguments "over", "max_unavailable" and "max_failed".`,
	"gather_facts":               "Facts are read when a task uses self.facts.",
	"check_mode":                 "pxrun plan shows the changes without making them.",
	"vars_files":                 "Declare variable blocks and pass --var-file, or use yamldecode(file(…)) in a locals block.",
	"resource provisioner tasks play playbook": `Write each step as task "<module>" "<name>" { … } inside runbook "<name>" { … }; ` +
		`pxrun modules lists the modules.`,
	"role roles include_tasks import_tasks include_role import_role": `Put shared tasks in a runbook and call it with task "<runbook>" "<name>" { … }. A library block loads runbooks from a folder or from git.`,
	"provider connection": "pxrun connects over SSH: declare cluster or host blocks, and put the login in an ssh block.",
	"remote_user ansible_user ansible_port ansible_ssh_private_key_file": "Put the login settings in an ssh block: user, port, identity_file.",
	"terraform backend required_providers":                               "pxrun has no providers and no state file. To require a version, use pxrun { required_version = … }.",
	"data":                                                               "To read from a host, use self.facts, or a command task with read_only = true.",
	"lifecycle": "pxrun has no state file: removing a task destroys nothing. " +
		"For a precondition, use an assert task.",
	"dynamic": "Only the blocks inside a module's task can be dynamic. To repeat a task, use for_each.",
}

var referenceEquivalents = equivalents{
	"yes no on off True False":       "Booleans are true and false; a string needs quotes.",
	"item count":                     "In a task with for_each, the item is each.value and its key or index is each.key.",
	"inventory_hostname":             "The current host is self.name.",
	"ansible_facts ansible_hostname": "Facts are in self.facts.",
	"result": "The variable \"result\" is available only in failed_when and changed_when. " +
		"The result of an earlier task is task.<name>.",
	"rc stdout stderr": "In failed_when and changed_when, use result.exit, result.stdout and result.stderr.",
	"hostvars":         "Use self.vars, host.<name>.vars or host.<name>.facts.",
	"path":             "Paths are already relative to the folder of this file, so path.module is not needed.",
	"data module":      "The result of an earlier task is task.<name>.",
}

// synonyms are other tools' names for arguments. One applies only in a block that has the argument.
var synonyms = map[string]string{
	"ip": "address", "ip_address": "address", "host": "address", "hostname": "address", "ansible_host": "address",
	"username": "user", "private_key": "identity_file", "bastion_host": "jump", "proxy_jump": "jump",
	"src": "source", "dest": "path", "destination": "path", "cmd": "run", "command": "run", "inline": "run", "chdir": "dir",
	"recurse": "recursive", "regexp": "match", "msg": "value", "var": "value",
	"environment": "env", "no_log": "sensitive", "serial": "max_unavailable", "retries": "attempts", "hosts": "over",
}

// equivalent returns the hint for an unknown argument or block that another tool has, or "". p is the HCL body that
// contains the name. p.known(true) lists the blocks that are allowed there, and p.known(false) the arguments.
func (p bodyPlace) equivalent(name string) string {
	switch {
	case slices.Contains(p.known(true), "ssh") && slices.Contains(bodyPlace{schema: sshSchema}.known(false), name):
		return fmt.Sprintf(" It belongs in an ssh block: ssh { %s = … }.", name)
	case name == "source" && slices.Contains(p.known(true), "task"):
		return " All .hcl files of a folder are read together." + keywordEquivalents.hint("role")
	}
	return keywordEquivalents.hint(name)
}

var shellVariable = lazy.Compile(`^[A-Z][A-Z0-9_]+$`)

func referenceEquivalent(name string) string {
	if shellVariable.MatchString(name) {
		return fmt.Sprintf(" For a shell variable on the host write $${%s}; for pxrun's own environment, env(%q). A string needs quotes.", name, name)
	}
	return referenceEquivalents.hint(name)
}
