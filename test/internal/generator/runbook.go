package generator

import (
	"fmt"
	"strings"
)

// Runbook is the program in HCL. The site has to declare the hosts.
func (p *Program) Runbook() string {
	var b strings.Builder
	fmt.Fprintf(&b, "runbook \"site\" {\n  hosts = %s\n", list(Hosts))
	for _, tasks := range p.sections() {
		block, indent := tasks[0].Block, "  "
		if block != "" {
			fmt.Fprintf(&b, "  rolling %q {\n    over = %s\n", block, list(Hosts))
			indent = "    "
		}
		for _, t := range tasks {
			fmt.Fprintf(&b, "%stask %q %q {\n", indent, t.Kind.Module(), t.Name)
			for _, line := range append(t.arguments(), t.settings()...) {
				fmt.Fprintf(&b, "%s  %s\n", indent, line)
			}
			fmt.Fprintf(&b, "%s}\n", indent)
		}
		if block != "" {
			b.WriteString("  }\n")
		}
	}
	return b.String() + "}\n"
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

func (t *Task) arguments() attributes {
	var a attributes
	a.text("path", t.Path.HCL)
	switch t.Kind {
	case Content, Touch:
		a.text("content", t.Text.HCL)
	case Directory:
		a.text("state", "directory")
	case Absent:
		a.text("state", "absent")
	case Line:
		a.text("line", t.Text.HCL)
		a.text("match", t.Match)
		a.set("create", fmt.Sprint(t.Create))
	case NoLine:
		a.text("line", t.Text.HCL)
		a.text("ensure", "absent")
	case Command:
		a.text("run", t.Text.HCL)
		a.text(t.Guard, t.GuardArg.HCL)
	case Read:
		a.text("run", t.Text.HCL)
		a.set("read_only", "true")
	case Assert:
		a.set("that", "["+t.Text.HCL+"]")
	}
	a.text("mode", t.Mode)
	if t.Tests {
		a.set("ok_exit", "[0, 1]")
	}
	return a
}

func (t *Task) settings() attributes {
	var a attributes
	a.set("for_each", t.Loop.HCL)
	a.set("when", t.When.HCL)
	a.text("delegate_to", t.Delegate)
	if t.Hosts != nil {
		a.set("hosts", list(t.Hosts))
	}
	if t.Tags != nil {
		a.set("tags", list(t.Tags))
	}
	if t.Once {
		a.set("run_once", "true")
	}
	if t.OnFailure != Stop {
		a.text("on_failure", t.OnFailure)
	}
	return a
}
