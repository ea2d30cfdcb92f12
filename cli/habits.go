package cli

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// commandHabit is a command of Ansible, Terraform or a similar tool.
type commandHabit struct {
	// names are separated by commas.
	names string
	// command is pxrun's equivalent, if there is one. withName is the equivalent if a name follows.
	command, withName string
	note              string
}

// flagHabit is a flag of another tool. It counts only where pxrun's command has no flag of that name.
// A habit with nothing but a note has no equivalent, and prevents a suggestion.
type flagHabit struct {
	// names are separated by commas.
	names      string
	takesValue bool
	// flag is pxrun's equivalent flag.
	flag string
	// command replaces the typed command. It must change no host.
	command string
	// needless says that the command does no more without the flag.
	needless bool
	note     string
}

const (
	removalNote = `pxrun removes an object only if its task says so: set ensure = "absent".`
	stateNote   = "pxrun has no state file. Each plan reads the hosts."
	secretNote  = `Declare secrets in "secret" blocks. See docs/reference/language.md.`
	loginNote   = `The site's "ssh" block sets the user, the key and sudo.`
	leaseNote   = "A run locks its cluster with a lease. The lease expires if the run dies."
)

// commandHabits lists a longer name before the name with which it begins.
var commandHabits = []commandHabit{
	{names: "playbook,ansible-playbook,deploy,provision", command: "apply"},
	{names: "play,check,diff,preview,dry-run", command: "plan"},
	{names: "lint,syntax-check,verify", command: "validate"},
	{names: "format", command: "fmt"},
	{names: "hosts,nodes,list-hosts,ansible-inventory", command: "inventory list"},
	{names: "graph", command: "inventory graph"},
	{names: "doc,docs,ansible-doc,providers", command: "modules", withName: "modules show"},
	{names: "galaxy install,galaxy,get", command: "fetch", note: `pxrun downloads the libraries that the site's "library" blocks name.`},
	{names: "console", command: "repl"},
	{names: "ansible,adhoc,shell,ssh", command: "exec"},
	{names: "facts,health", command: "status"},
	{names: "list,ls,playbooks", command: "runbooks"},
	{names: "history", command: "runs"},
	{names: "output,log,logs", command: "runs show"},
	{names: "cancel,abort", command: "runs cancel"},
	{names: "follow,attach", command: "runs follow"},
	{names: "retry,continue", command: "resume"},
	{names: "drain", command: "maintenance"},
	{names: "refresh,state list,state show,state pull,state", command: "drift", note: stateNote},
	{names: "destroy,delete,remove", note: removalNote},
	{names: "taint,untaint", note: stateNote + " " + removalNote},
	{names: "force-unlock,unlock", note: leaseNote + " To see the lease: pxrun status"},
	{names: "workspace", note: "pxrun has no workspaces. Select a site with -i, and a cluster with --cluster."},
	{names: "vault,ansible-vault", note: secretNote},
	{names: "login,logout", note: loginNote},
}

// previewFlags ask a command to change nothing.
var previewFlags = []string{"check", "C", "dry-run", "dryrun", "noop", "simulate"}

var flagHabits = []flagHabit{
	{names: strings.Join(previewFlags, ","), note: "This command has no preview. To try a command safely, use a lab: pxrun lab --help"},
	{names: "l,host,hosts,node,nodes", takesValue: true, flag: "limit"},
	{names: "t,tag", takesValue: true, flag: "tags"},
	{names: "e,extra-vars,vars", takesValue: true, flag: "var"},
	{names: "f,forks", takesValue: true, flag: "parallelism"},
	{names: "inventory-file,chdir", takesValue: true, flag: "i"},
	{names: "target,task", takesValue: true, flag: "only"},
	{names: "output", takesValue: true, flag: "out"},
	{names: "y,yes,assume-yes", flag: "auto-approve"},
	{names: "private-key,key-file", takesValue: true, flag: "identity", note: loginNote},
	{names: "syntax-check", command: "validate"},
	{names: "list-hosts", command: "inventory list"},
	{names: "list-tasks,list-tags", command: "plan"},
	{names: "refresh-only", command: "drift"},
	{names: "upgrade", command: "fetch"},
	{names: "D,diff", needless: true, note: "A plan always shows the differences."},
	{names: "b,become,K,ask-become-pass,k,ask-pass", needless: true, note: loginNote},
	{names: "input", needless: true, note: "Without a terminal, pxrun asks no questions."},
	{names: "refresh,flush-cache", needless: true, note: stateNote},
	{names: "lock", needless: true, note: leaseNote},
	{names: "lock-timeout", takesValue: true, needless: true, note: leaseNote},
	{names: "compact-warnings,recursive", needless: true},
	{names: "u,user,become-user,become-method,c,connection,ssh-common-args,ssh-extra-args", takesValue: true, note: loginNote},
	{names: "J,ask-vault-pass,ask-vault-password", note: secretNote},
	{names: "vault-id,vault-password-file", takesValue: true, note: secretNote},
	{names: "m,module-name,a,args", takesValue: true, note: "Modules run as tasks of a runbook. For a single command, see: pxrun exec --help"},
	{names: "start-at-task", takesValue: true, note: "--only selects a task. To continue a failed run, see: pxrun resume --help"},
	{names: "write,no", note: "To see changes without making them, use pxrun plan or pxrun fmt --diff."},
	{names: "step", note: "pxrun asks once for the whole plan. --only selects a single task."},
	{names: "exclude", takesValue: true, note: "--skip-tags skips tasks, and --limit 'all,!HOST' skips a host."},
	{names: "force", note: "No flag overrides all checks. A refusal names its problem, which --accept can accept."},
	{names: "destroy", note: removalNote},
	{names: "replace", takesValue: true, note: removalNote},
	{names: "state,state-out,backend-config", takesValue: true, note: stateNote},
	{names: "backend,reconfigure,migrate-state", note: stateNote},
}

func findFlagHabit(name string) (flagHabit, bool) {
	return lists.Find(flagHabits, func(h flagHabit) bool { return slices.Contains(strings.Split(h.names, ","), name) })
}

// findCommandHabit also returns the words after the habit's name.
func findCommandHabit(words []string) (_ commandHabit, rest []string, found bool) {
	for _, habit := range commandHabits {
		for name := range strings.SplitSeq(habit.names, ",") {
			if parts := strings.Fields(name); len(parts) <= len(words) && slices.Equal(parts, words[:len(parts)]) {
				return habit, words[len(parts):], true
			}
		}
	}
	return commandHabit{}, words, false
}
