package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/luafile"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/spf13/cobra"
)

// correction turns a refused command line into the line that was meant. The result is only printed. It must not do
// more than the typed line: if a part has no equivalent, there is no suggestion, because that part may be a restriction.
type correction struct {
	commandLine
	site  siteNames
	notes []string
	// changed says that a mistake was found, and blocked that a mistake could not be corrected.
	changed, blocked bool
	// guessed says that the line could have another meaning. The suggestion then asks for approval.
	guessed bool
}

// correctLine corrects a line. readSite gives the names in the site that the line refers to.
func correctLine(args []string, readSite func(paths []string) siteNames) *correction {
	c := &correction{commandLine: splitCommandLine(newRootCommand(&app{}), args)}
	c.descend()
	c.site = readSite(c.sitePaths())
	c.correctCommand()
	c.correctExec(args)
	c.correctPreview()
	c.correctFlags()
	c.correctOperands()
	c.correctAssignments()
	c.checkInventories()
	if c.guessed {
		c.removeFlags("auto-approve")
	}
	c.blocked = c.blocked || !c.isValid()
	return c
}

// suggestions are the lines of output with the corrected command.
func (c *correction) suggestions() []string {
	if c.blocked || !c.changed {
		return nil
	}
	if !c.guessed {
		return []string{"Use: " + c.String()}
	}
	lines := []string{"Did you mean: " + c.String()}
	if c.is("apply") && c.runbook() != "" {
		preview := *c
		preview.switchTo("plan")
		preview.correctFlags()
		lines = append(lines, "To see its plan: "+preview.String())
	}
	return lines
}

func (c *correction) isValid() bool {
	if len(c.values(savedPlanFlags...)) > 0 && slices.ContainsFunc(c.words, isSavedPlan) {
		return false
	}
	for _, f := range c.flags {
		flag := lookupFlag(c.cmd, f.name)
		if flag == nil {
			return false
		}
		value := cmp.Or(f.value, flag.NoOptDefVal)
		if value == "" || flag.Value.Set(value) != nil {
			return false
		}
	}
	return c.cmd.HasParent() && c.cmd.ValidateArgs(c.words) == nil
}

func (c *correction) addNote(note string) {
	if note != "" {
		c.notes = lists.AppendNew(c.notes, note)
	}
}

func (c *correction) block(note string) {
	c.blocked = true
	c.addNote(note)
}

func (c *correction) switchTo(command string) {
	c.cmd, _, _ = c.cmd.Root().Find(strings.Fields(command)) // a test checks the names in the tables
	c.changed = true
}

// descend moves the names of subcommands from the words to the command.
func (c *correction) descend() {
	for len(c.words) > 0 {
		child, found := lists.Find(c.cmd.Commands(), func(child *cobra.Command) bool { return child.Name() == c.words[0] })
		if !found {
			return
		}
		c.cmd = child
		c.words = c.words[1:]
	}
}

func (c *correction) correctCommand() {
	if !c.cmd.HasParent() && len(c.words) > 0 {
		c.correctFirstWord()
	}
	if c.is("lab") && slices.Contains([]string{"plan", "apply", "drift", "exec", "run"}, optional(c.words)) {
		c.switchTo(c.words[0])
		c.words = c.words[1:]
		c.flags = append(c.flags, typedFlag{name: "lab"})
	}
	for c.hasUnknownSubcommand() {
		name := respell(c.words[0], commandNames(c.cmd))
		if name != "" {
			c.words = c.words[1:]
		} else if name = describes[c.cmd.Name()]; name == "" {
			return
		}
		c.switchTo(commandName(c.cmd) + " " + name)
		c.guessed = true
		c.descend()
	}
	for _, name := range []string{"list", "graph"} { // ansible-inventory --list
		if slices.Contains(commandNames(c.cmd), name) && c.removeFlags(name) {
			c.switchTo(commandName(c.cmd) + " " + name)
		}
	}
	if c.is("run") && len(c.words) > 0 && c.meansRunbook(c.words[0]) {
		c.switchTo("apply")
		c.addNote(`The command "run" takes a Lua file.`)
		c.words = append(c.words, c.passed...)
		c.passed = nil
	}
}

func (c *correction) hasUnknownSubcommand() bool {
	if c.blocked || len(c.words) == 0 {
		return false
	}
	return c.cmd.HasSubCommands() && c.cmd.ValidateArgs(c.words) != nil
}

func (c *correction) meansRunbook(word string) bool {
	return c.site.runbookFor(word) != "" || input.HasSuffix(word, ".hcl") || isYAML(word)
}

func (c *correction) correctFirstWord() {
	word := c.words[0]
	habit, rest, isHabit := findCommandHabit(c.words)
	switch {
	case c.meansRunbook(word), luafile.Is(word):
		c.switchTo("apply")
		c.guessed = true
	case word == "ping":
		c.switchTo("exec")
		c.words = []string{cmp.Or(strings.Join(c.words[1:], ","), "all")}
		c.passed = []string{"true"}
	case isHabit && habit.command == "":
		c.block(habit.note)
	case isHabit:
		c.switchTo(habit.command)
		if len(rest) > 0 && habit.withName != "" {
			c.switchTo(habit.withName)
		}
		c.words = rest
		c.guessed = true
		c.addNote(habit.note)
	case len(c.values("m", "module-name", "a", "args")) > 0:
		c.switchTo("exec")
	}
}

// correctPreview replaces --check and similar flags with the command that changes nothing.
func (c *correction) correctPreview() {
	foreign := lists.Filter(previewFlags, func(name string) bool { return lookupFlag(c.cmd, name) == nil })
	wantsFile := c.is("apply") && len(c.values("o", "out", "detailed-exitcode")) > 0
	if len(c.values(foreign...)) == 0 && !wantsFile {
		return
	}
	switch {
	case c.is("apply") && len(c.words) == 1 && isSavedPlan(c.words[0]):
		c.switchTo("show")
	case c.is("apply"):
		c.switchTo("plan")
	case c.is("schedule run"):
		c.switchTo("schedule plan")
	case c.is("maintenance"):
		c.switchTo("plan")
		c.words = slices.Insert(c.words, 0, "maintenance")
	case c.is("run", "fmt"):
		c.flags = append(c.flags, typedFlag{name: "check"})
	case !c.onlyReads():
		return
	}
	c.removeFlags(foreign...)
	c.changed = true
}

func (c *correction) onlyReads() bool {
	return c.readsOnlyFiles() || c.is("plan", "schedule plan", "drift", "status", "rehearse")
}

func (c *correction) readsOnlyFiles() bool { return c.is("validate", "inventory list", "show") }

func (c *correction) correctFlags() {
	for _, f := range slices.Clone(c.flags) {
		if habit, _ := findFlagHabit(f.name); habit.command != "" && lookupFlag(c.cmd, f.name) == nil {
			c.removeFlags(f.name)
			c.switchTo(habit.command)
		}
	}
	typed := c.flags
	c.flags = nil
	for _, f := range typed {
		if lookupFlag(c.cmd, f.name) != nil {
			c.flags = append(c.flags, f)
		} else {
			c.correctFlag(f)
		}
	}
}

// correctFlag adds the equivalent of a flag that the command lacks.
func (c *correction) correctFlag(f typedFlag) {
	habit, isHabit := findFlagHabit(f.name)
	name := habit.flag
	if !isHabit {
		name = cmp.Or(respell(f.name, flagNames(c.cmd)), f.name)
	}
	if f.name == "target" && c.site.selectsHosts(f.value) {
		name = "limit"
	}
	c.changed = true
	switch {
	case habit.needless:
		c.addNote(habit.note)
	case lookupFlag(c.cmd, name) == nil:
		if !c.canOmit(name) {
			c.block(habit.note)
		}
	case f.name == "chdir" && slices.ContainsFunc(c.words, exists): // the paths would mean other files
		c.block("Change to the folder first, or select the site with -i.")
	case name == "var" && isHabit:
		c.addExtraVars(f.value)
	default:
		f.name = name
		c.flags = append(c.flags, f)
	}
}

// canOmit reports whether one of pxrun's flags has no meaning for a command that changes nothing.
func (c *correction) canOmit(name string) bool {
	if c.readsOnlyFiles() {
		return lookupFlagBelow(c.cmd.Root(), name) != nil
	}
	return c.onlyReads() && slices.Contains([]string{"auto-approve", "detach"}, name)
}

// addExtraVars translates the value of Ansible's -e.
func (c *correction) addExtraVars(value string) {
	file, isFile := strings.CutPrefix(value, "@")
	if isFile && !isYAML(file) {
		c.flags = append(c.flags, flagWith("var-file", file))
		return
	}
	for word := range strings.FieldsSeq(value) {
		if !assignment.MatchString(word) || strings.ContainsAny(word, `"'`) {
			c.block("Set each variable with --var NAME=VALUE, or pass an HCL file with --var-file.")
		}
		c.flags = append(c.flags, flagWith("var", word))
	}
}
