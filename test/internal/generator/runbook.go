package generator

import (
	"fmt"
	"strconv"
	"strings"
)

// Runbook is the program in HCL. The site has to declare the hosts.
func (p *Program) Runbook() string {
	var file, site attributes
	for _, host := range Hosts {
		vars := fmt.Sprintf("vars = { files = %s, peer = %q }", list(filesOf[host]), peerOf[host])
		file.block(`group "only_`+host+`"`, attributes{"hosts = [host." + host + "]", vars})
	}
	site.list("hosts", Hosts)
	site.block("locals", p.localsOf(nil))
	for _, tasks := range p.sections() {
		steps := p.hclSteps(tasks, 0, &file)
		if name := tasks[0].Block; name != "" {
			site.block(fmt.Sprintf("rolling %q", name), append(attributes{"over = " + list(Hosts)}, steps...))
		} else {
			site = append(site, steps...)
		}
	}
	file.block(`runbook "site"`, site)
	return strings.Join(file, "\n") + "\n"
}

// hclSteps writes tasks that are within depth groups. It adds the runbooks that they use to the file.
func (p *Program) hclSteps(tasks []*Task, depth int, file *attributes) attributes {
	var a attributes
	for _, s := range stepsOf(tasks, depth) {
		if t := s.task; t != nil {
			a.block(fmt.Sprintf("task %q %q", t.module(), t.Name), append(t.arguments(), t.settings()...))
		} else if s.group.hook != "" {
			var call attributes
			call.block(p.hclGroup(s.group, depth+1, file))
			file.block(fmt.Sprintf(`hook "site" %q`, s.group.hook), call)
		} else {
			a.block(p.hclGroup(s.group, depth+1, file))
		}
	}
	return a
}

func (p *Program) hclGroup(g *group, depth int, file *attributes) (header string, a attributes) {
	a.set("when", g.when.HCL)
	a.set("for_each", g.loop.HCL)
	a.list("hosts", g.hosts)
	a.list("tags", g.tags)
	steps := p.hclSteps(p.tasksIn(g, body), depth, file)
	if g.isRunbook() {
		runbook := attributes{fmt.Sprintf("argument %q { type = string }", argumentName(g))}
		runbook.block("locals", p.localsOf(g))
		if g.output.isSet() {
			steps.block(`output "answer"`, attributes{"value = " + g.output.HCL})
		}
		file.block(fmt.Sprintf(`runbook "role_%s"`, g.name), append(runbook, steps...))
		a.text(argumentName(g), g.argument.HCL)
		return fmt.Sprintf(`task "role_%[1]s" %[1]q`, g.name), a
	}
	a = append(a, steps...)
	for _, part := range g.parts[1:] {
		a.block(string(part), p.hclSteps(p.tasksIn(g, part), depth, file))
	}
	return fmt.Sprintf("block %q", g.name), a
}

func (p *Program) localsOf(runbook *group) attributes {
	var a attributes
	for _, l := range p.locals {
		if l.runbook == runbook {
			a.text(l.name, l.value.HCL)
		}
	}
	return a
}

// attributes are lines of HCL.
type attributes []string

// set adds an expression, unless it is empty.
func (a *attributes) set(name, value string) {
	if value != "" {
		*a = append(*a, name+" = "+value)
	}
}

// text adds a quoted template, unless it is empty.
func (a *attributes) text(name, value string) {
	if value != "" {
		a.set(name, `"`+strings.ReplaceAll(value, "\n", `\n`)+`"`)
	}
}

// list adds a list of strings, unless it is nil.
func (a *attributes) list(name string, words []string) {
	if words != nil {
		a.set(name, list(words))
	}
}

// block adds a block, unless it is empty.
func (a *attributes) block(header string, lines attributes) {
	if len(lines) == 0 {
		return
	}
	*a = append(*a, header+" {")
	for _, line := range lines {
		*a = append(*a, "  "+line)
	}
	*a = append(*a, "}")
}

func (t *Task) module() string {
	if t.Script {
		return "script"
	}
	return t.Kind.Module()
}

func (t *Task) arguments() attributes {
	var a attributes
	a.text("path", t.Path.HCL)
	switch t.Kind {
	case Content, Touch:
		a.text("content", t.Text.HCL)
	case Copy:
		a.text("remote_source", t.Text.HCL)
	case Package:
		a.text("deb", PackageFile)
		a.set("update_cache", "false")
	case Directory:
		a.text("state", "directory")
	case Absent:
		a.text("state", "absent")
	case Line:
		a.text("line", t.Text.HCL)
		a.text("match", t.Match)
		a.text("insert_after", t.InsertAfter)
		a.set("create", fmt.Sprint(t.Create))
	case NoLine:
		a.text("line", t.Text.HCL)
		a.text("ensure", "absent")
	case Replace:
		a.set("match", strconv.Quote(t.Match))
		a.set("replace", strconv.Quote(t.Text.HCL))
	case Tree:
		a.text("source", t.Text.HCL+"/")
	case NoTree:
		a.text("state", "absent")
		a.set("recursive", "true")
	case Account:
		a.text("name", accountName)
		a.set("system", "true")
		a.set("uid", fmt.Sprint(t.account.uid))
		a.text("home", t.account.home)
		a.set("create_home", fmt.Sprint(t.account.createHome))
		a.list("groups", t.account.groups)
		a.set("append", fmt.Sprint(t.account.appends))
		a.text("shell", accountShell)
	case Debug:
		a.text("value", t.Text.HCL)
	case Command:
		if t.Script {
			a.text("content", t.Text.HCL)
		} else {
			a.text("run", t.Text.HCL)
		}
		a.set("failed_when", t.FailedWhen.HCL)
		a.set("changed_when", t.ChangedWhen.HCL)
		a.text(t.Guard, t.GuardArg.HCL)
	case Read:
		a.text("run", t.Text.HCL)
		a.set("read_only", "true")
	case Assert:
		a.set("that", "["+t.Text.HCL+"]")
	}
	a.text("mode", t.Mode)
	a.text("user", t.user)
	if t.keeps {
		a.set("overwrite", "false")
	}
	if t.owner != "" {
		a.text("owner", t.owner)
		a.set("recursive", "true")
	}
	if t.Tests {
		a.set("ok_exit", "[0, 1]")
	}
	return a
}

func (t *Task) settings() attributes {
	var a attributes
	a.set("for_each", t.Loop.HCL)
	a.set("when", t.When.HCL)
	a.text("delegate_to", t.delegate().HCL)
	a.list("hosts", t.Hosts)
	a.list("tags", t.Tags)
	if t.Once {
		a.set("run_once", "true")
	}
	if t.OnFailure != Stop {
		a.text("on_failure", t.OnFailure)
	}
	return a
}
