package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/words"
)

// This file writes the "Did you mean …?" part of the error about an unknown argument or block. The receiver, bodyPlace,
// describes the HCL body with the error: p.known lists its valid block or argument names, and p.words translates the
// names that Terraform, Ansible and Proxmox VE use. A form is a suggestion as it is shown to the user.

// hint suggests a replacement for an unknown attribute or block name in the body that p describes. It prefers a close
// typo of a valid name, then the equivalent of another tool's name, and only then a looser match. For example, "sport"
// means source_ports, although it resembles "ports".
func (p bodyPlace) hint(name string, isBlock bool) string {
	var forms []string
	if typo := diag.Slip(name, p.known(isBlock)); typo != "" { // one wrong keystroke; diag.Suggest guesses more widely
		forms = append(forms, strconv.Quote(typo))
	}
	translation := p.meaning(name)
	if translation.Form != "" && !slices.Contains(forms, strconv.Quote(translation.Name)) {
		forms = append(forms, translation.Form)
	}
	if len(forms) > 0 || translation.Remark != "" {
		return didYouMean(strings.Join(forms, " or "), translation.Remark)
	}
	if hint := p.equivalent(name); hint != "" { // a whole sentence about another tool's feature, rather than a name
		return hint
	}
	return p.looseHint(name, isBlock)
}

// looseHint suggests a similar name of the same kind (block or argument), then one of the other kind, and otherwise
// lists the valid names.
func (p bodyPlace) looseHint(name string, isBlock bool) string {
	guess := diag.DidYouMean(name, p.known(isBlock))
	if ofOtherKind := diag.Suggest(name, p.known(!isBlock)); guess == "" && ofOtherKind != "" {
		guess = didYouMean(p.form(ofOtherKind, !isBlock), "")
	}
	guess = cmp.Or(guess, p.list(isBlock))
	if takesOptions := p.words.Open(); takesOptions {
		guess += fmt.Sprintf(" To set another Proxmox VE option, use options = { %s = … }.", name)
	}
	return guess
}

func didYouMean(form, remark string) string {
	if form != "" {
		form = " Did you mean " + form + "?"
	}
	return strings.TrimSuffix(form+" "+remark, " ")
}

// meaning looks up pxrun's equivalent for a name from another tool, such as Terraform or Ansible.
func (p bodyPlace) meaning(name string) words.Meaning {
	m, found := p.words.Meaning(name)
	if ours := synonyms[name]; !found && slices.Contains(p.known(false), ours) {
		return words.Meaning{Name: ours, Form: strconv.Quote(ours)}
	}
	return m
}

// suggestedNames are the known names that the hint offers. Callers do not report these as missing too.
func (p bodyPlace) suggestedNames(name string, isBlock bool) []string {
	known := p.known(isBlock)
	return []string{diag.Slip(name, known), cmp.Or(p.meaning(name).Name, diag.Suggest(name, known))}
}

// blockContentHint suggests pxrun's names for the arguments inside an invalid block, so that the user can fix
// everything in one edit.
func (p bodyPlace) blockContentHint(at hcl.Range) string {
	body, _ := p.body.(*hclsyntax.Body)
	if body == nil {
		return ""
	}
	i := slices.IndexFunc(body.Blocks, func(b *hclsyntax.Block) bool { return b.Range().Overlaps(at) })
	if i < 0 {
		return ""
	}
	// inside translates the argument names of pxrun's block with the same name or meaning. If pxrun has no such block, the
	// arguments are translated with p.words, as if they were written outside the block.
	inside := p.words.Block(body.Blocks[i].Type)
	if m, _ := p.words.Meaning(body.Blocks[i].Type); inside == nil {
		inside = m.Inside
	}
	if all := translations(body.Blocks[i], p.words, cmp.Or(inside, p.words)); len(all) > 0 {
		return " In this block, " + strings.Join(all, "; ") + "."
	}
	return ""
}

// translations returns "X becomes Y" for the arguments of b and its nested blocks. inside and around are the
// vocabularies of the block and of the enclosing body.
func translations(b *hclsyntax.Block, around, inside *words.Place) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(b.Body.Attributes)) {
		// An explicit entry for BLOCK.ARGUMENT wins over the general meaning of the argument's name.
		m, ok := inside.Listed(b.Type + "." + name)
		if !ok {
			m, ok = around.Listed(b.Type + "." + name)
		}
		if !ok {
			m, _ = inside.Meaning(name)
		}
		renamed := m.Form != strconv.Quote(name)
		movesOutOfBlock := inside == around // pxrun has no such block
		if m.Form != "" && (renamed || movesOutOfBlock) {
			all = append(all, name+" becomes "+m.Form)
		}
	}
	for _, inner := range b.Body.Blocks {
		all = append(all, translations(inner, around, inside)...)
	}
	return all
}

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
