package disturbed

import (
	"fmt"
	"slices"
	"strings"
)

// HCL writes the program as the runbook "site".
func (p Program) HCL(form Form) string {
	const hosts = `["h1", "h2"]`
	var head string
	body := hclTasks(p.operations(form), form, false)
	if p.rolling {
		body = hclBlock(`rolling "each"`, "over = "+hosts, body)
	}
	if p.Guest {
		head = hclBlock(`group "scratch"`, `guests = tag("scratch")`)
		body += hclBlock(`task "command" "mark"`, "hosts = group.scratch.hosts", `run = "touch `+GuestMark+`"`)
	}
	if form.Edited && p.Disturbance == EditComment {
		body = "# The host was repaired.\n" + body
	}
	return head + hclBlock(`runbook "site"`, "hosts = "+hosts, body)
}

func indent(parts ...string) string {
	var b strings.Builder
	for _, part := range parts {
		for line := range strings.Lines(part) {
			b.WriteString("  " + strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	return b.String()
}

func hclBlock(header string, parts ...string) string {
	return header + " {\n" + indent(parts...) + "}\n"
}

func hclTasks(ops []operation, form Form, inBlock bool) string {
	var b strings.Builder
	for _, op := range ops {
		b.WriteString(hclTask(op, form, inBlock))
	}
	return b.String()
}

func hclTask(op operation, form Form, inBlock bool) string {
	switch op.verb {
	case write:
		return hclBlock(fmt.Sprintf(`task "file" %q`, op.name), fmt.Sprintf("path = %q\ncontent = %q", op.path, op.value+"\n"))
	case assert:
		return hclBlock(fmt.Sprintf(`task "assert" %q`, op.name), "that = ["+hclCondition(op)+"]")
	case group:
		return hclBlock(fmt.Sprintf("block %q", op.name), hclTasks(op.body, form, true))
	case finally:
		if inBlock {
			return hclCommand(op.body[0], form) + hclBlock("always", hclCommand(op.body[1], form))
		}
		return hclCommand(op.body[0], form, `on_failure = "keep_going"`) + hclCommand(op.body[1], form)
	case withUndo:
		start := strings.Replace(hclCommand(op.body[2], form), op.body[2].name, "restore", 1)
		rescue := hclBlock("rescue", start, hclBlock(`task "command" "give_up"`, `run = "false"`))
		return hclBlock(fmt.Sprintf("block %q", op.name), hclTasks(op.body, form, true), rescue)
	case read:
		return hclCommand(op, form, "read_only = true")
	default:
		return hclCommand(op, form)
	}
}

func hclCondition(op operation) string {
	return fmt.Sprintf("task.%s.stdout == %q", op.source, op.equals)
}

func hclCommand(op operation, form Form, settings ...string) string {
	lines := slices.Concat([]string{fmt.Sprintf("run = %q", op.command(form, "${task."+op.source+".stdout}"))}, settings)
	if op.equals != "" {
		lines = append(lines, "when = "+hclCondition(op))
	}
	if op.path != "" {
		lines = append(lines, fmt.Sprintf("creates = %q", op.path))
	}
	return hclBlock(fmt.Sprintf(`task "command" %q`, op.name), lines...)
}
