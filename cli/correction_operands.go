package cli

import (
	"cmp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/app/luafile"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
)

var (
	assignment = lazy.Compile(`^[\w-]+=`)
	// plainCommand means the same with and without a shell.
	plainCommand = lazy.Compile(`^[\w ./:,@%+=-]+$`)
	// ansibleOption is a part of -a that Ansible does not pass to the host.
	ansibleOption = lazy.Compile(`\b(chdir|creates|removes|executable|stdin|cmd)=|\{[{%]`)
)

func isYAML(file string) bool { return input.HasSuffix(file, ".yml") || input.HasSuffix(file, ".yaml") }

func (c *correction) takesRunbook() bool { return c.is("plan", "apply", "drift", "rehearse") }

// runbook is the runbook that the line selects; "" for a script or a saved plan.
func (c *correction) runbook() string {
	if c.is("maintenance") {
		return "maintenance"
	}
	if !c.takesRunbook() || slices.ContainsFunc(c.words, luafile.Is) || slices.ContainsFunc(c.words, isSavedPlan) {
		return ""
	}
	name, _ := lists.Find(c.words, c.site.hasRunbook)
	return cmp.Or(name, c.site.defaultRunbook(commandName(c.cmd)))
}

// correctOperands handles the words that are neither a runbook nor a path.
func (c *correction) correctOperands() {
	if !c.takesRunbook() && !c.is("status", "validate", "inventory list", "fetch") {
		return
	}
	var hosts []string
	typed := c.words
	c.words = nil
	for i, word := range typed {
		var runbook string
		if !exists(word) { // The search loads the site again, which takes as long as its refusal did.
			runbook = c.site.runbookFor(word)
		}
		switch {
		case isYAML(word):
			c.block("pxrun runs runbooks in HCL or Lua, not playbooks. See docs/guides/from-ansible.md.")
		case exists(word), input.HasSuffix(word, ".hcl"), c.takesRunbook() && runbook == word:
			c.words = append(c.words, word)
		case assignment.MatchString(word):
			c.flags = append(c.flags, flagWith("var", word))
		case c.site.selectsHosts(word):
			hosts = append(hosts, word)
		case runbook != "" && c.readsOnlyFiles(): // these commands cover all runbooks
		case runbook != "" && i == 0 && c.takesRunbook():
			c.words = append(c.words, runbook)
			c.guessed = true
		default:
			c.blocked = true
		}
	}
	c.changed = c.changed || !slices.Equal(typed, c.words)
	if len(hosts) > 0 {
		c.selectHosts(strings.Join(hosts, ","))
	}
}

// checkInventories explains an inventory of Ansible that was passed as the site.
func (c *correction) checkInventories() {
	for _, path := range c.values("i", "inventory") {
		if isYAML(path) || input.HasSuffix(path, ".ini") {
			c.block("To convert an Ansible inventory: pxrun import --ansible " + shellescape.Quote(path))
		}
	}
}

// selectHosts adds the flag for hosts that were typed as operands.
func (c *correction) selectHosts(hosts string) {
	flag := flagWith("limit", hosts)
	if node, _ := c.site.argument(c.runbook(), "node"); node.Required {
		c.flags = append(c.flags, flagWith("arg", "node="+hosts))
		return
	}
	if cluster := c.site.clusterOf(hosts); cluster == hosts || c.is("status") {
		flag = flagWith("cluster", cluster)
	}
	c.blocked = c.blocked || len(c.values(flag.name)) > 0        // a second flag would widen the selection
	c.guessed = c.guessed || len(c.words) == 0 || hosts == "lab" // --lab may be meant
	c.flags = append(c.flags, flag)
}

// correctAssignments chooses between --var and --arg, and hides the values that may be secret.
func (c *correction) correctAssignments() {
	for i, f := range c.flags {
		if f.name != "var" && f.name != "arg" {
			continue
		}
		name, value, _ := strings.Cut(f.value, "=")
		argument, isArgument := c.site.argument(c.runbook(), name)
		isVariable, sensitive := c.site.variable(name)
		switch {
		case isArgument && !isVariable:
			c.flags[i].name = "arg"
		case isVariable && !isArgument && c.runbook() != "":
			c.flags[i].name = "var"
		case !isVariable && f.name == "var" && c.changed:
			c.block("--var sets a variable of the site, and --arg an argument of the runbook. Neither declares this name.")
		}
		c.changed = c.changed || c.flags[i].name != f.name
		unknown := !isArgument && !isVariable
		sensitive = sensitive || argument.Sensitive
		if unknown || sensitive || secret.ByName(name, value) {
			c.flags[i].value = name + "=..."
		}
	}
}

// correctExec translates Ansible's ad hoc commands, and adds a missing "--".
func (c *correction) correctExec(args []string) {
	if !c.is("exec") {
		return
	}
	notHosts := func(word string) bool { return !c.site.selectsHosts(word) }
	switch first := slices.IndexFunc(c.words, notHosts); {
	case len(c.passed) > 0:
	case first > 0:
		c.passFrom(args, first)
	default:
		c.translateModule()
	}
	if limit := c.values("l", "limit"); len(limit) == 1 && cmp.Or(strings.Join(c.words, ","), "all") == "all" {
		c.words = limit
		c.changed = c.removeFlags("l", "limit")
	}
	incomplete := len(c.words) == 0 || len(c.passed) == 0
	c.blocked = c.blocked || incomplete || slices.ContainsFunc(c.words, notHosts)
}

// passFrom makes the remote command of everything from one of the words on, except for --lab.
func (c *correction) passFrom(args []string, word int) {
	start := slices.Index(args, c.words[word])
	before := splitCommandLine(c.cmd.Root(), args[:start])
	if len(before.words) != word+1 { // the same text occurs earlier in the line
		return
	}
	later := c.flags[len(before.flags):]
	c.flags = before.flags
	for _, f := range later {
		if f.name == "lab" {
			c.flags = append(c.flags, f)
			continue
		}
		habit, _ := findFlagHabit(f.name)
		previews := slices.Contains(previewFlags, f.name) || habit.command != ""
		restricts := previews || f.name == "limit" || c.site.selectsHosts(f.value)
		c.blocked = c.blocked || restricts || lookupFlag(c.cmd, f.name) != nil // the flag may be meant for either program
	}
	c.blocked = c.blocked || slices.ContainsFunc(c.words[word:], c.site.selectsHosts)
	c.words = c.words[:word]
	c.passed = lists.Without(args[start:], "--lab")
	c.changed = true
}

func (c *correction) translateModule() {
	module := strings.TrimPrefix(optional(c.values("m", "module-name")), "ansible.builtin.")
	command := optional(c.values("a", "args"))
	switch cmp.Or(module, "command") {
	case "ping":
		command = "true"
	case "shell", "raw":
	case "command":
		if !plainCommand.MatchString(command) {
			return
		}
	default:
		return
	}
	if command != "" && !ansibleOption.MatchString(command) {
		c.passed = []string{command}
		c.changed = c.removeFlags("m", "module-name", "a", "args")
	}
}
