package disturbed

import (
	"slices"
	"strings"
)

type verb int

const (
	run verb = iota
	read
	write
	assert
	group    // a step or block around the body
	finally  // the first operation of the body may fail, and the second runs anyway
	withUndo // the body is stop, work and start; start also runs if the work fails
)

// operation is a statement that both languages have.
type operation struct {
	verb verb
	name string
	// script is a shell command, in which $1 stands for the value, or else for the answer of the source.
	script, value string
	// source names an earlier operation. If equals is set, the source's answer is a condition.
	source, equals string
	// path is the file that is written, or that the command creates.
	path string
	body []operation
}

// command is the operation's command line. The argument answer is the language's way to insert the source's answer.
func (op operation) command(form Form, answer string) string {
	value := op.value
	if value == "" && op.source != "" {
		value = answer
	}
	if form.Respelled {
		return strings.TrimSpace("sh /srv/bin/" + op.name + " " + value)
	}
	return strings.ReplaceAll(op.script, "$1", value)
}

func flatten(ops []operation) []operation {
	var all []operation
	for _, op := range ops {
		all = slices.Concat(all, []operation{op}, flatten(op.body))
	}
	return all
}

// logged is a command that logs its name and its argument.
func logged(name, value string) operation {
	return operation{name: name, value: value, script: "echo " + name + " $1 >>/srv/log"}
}

// observing is a command that also logs the present content of the unit's file.
func (u unit) observing(suffix, value string) operation {
	op := logged(u.name+suffix, value)
	op.script = strings.Replace(op.script, "$1", "$1 $(cat "+u.path()+")", 1)
	return op
}

// storing is a logged command that stores its argument in the unit's file.
func (u unit) storing(suffix, value string) operation {
	op := logged(u.name+suffix, value)
	op.script += "; echo $1 >" + u.path()
	return op
}

func (u unit) grouped(ops ...operation) operation {
	return operation{verb: group, name: u.name + "group", body: ops}
}

// operations are the statements for one host.
func (p Program) operations(form Form) []operation {
	var before, after []operation
	for _, u := range p.units {
		first, last := u.operations(p.version(u, form))
		if u.step {
			last = []operation{u.grouped(last...)}
		}
		before = append(before, first...)
		if u.late {
			after = append(after, last...)
		} else {
			before = append(before, last...)
		}
	}
	before = append(before, logged("midway", "v1")) // after a command, no plan can foresee the failure
	return slices.Concat(before, p.failure.failingOperations(p.version(p.failure, form)), after, []operation{logged("ending", "v1")})
}

func (u unit) operations(version string) (first, last []operation) {
	query := operation{verb: read, name: u.name + "read", script: "cat " + u.path()}
	use := u.observing("use", "")
	use.source = query.name
	switch u.kind {
	case config:
		return nil, []operation{{verb: write, name: u.name + "file", path: u.path(), value: version}, u.observing("load", "v1")}
	case guarded:
		create := u.storing("create", version)
		create.path = u.path()
		return nil, []operation{create}
	case argument:
		return []operation{query}, []operation{use}
	case overwritten:
		return []operation{query, u.storing("overwrite", "own")}, []operation{use}
	case asserted:
		check := operation{verb: assert, name: u.name + "check", source: query.name, equals: "old"}
		return []operation{query, check}, []operation{u.observing("use", "old")}
	case branch:
		for _, value := range []string{"old", "new"} {
			op := u.observing("use"+value, value)
			op.source, op.equals = query.name, value
			last = append(last, op)
		}
		return []operation{query}, last
	default:
		return nil, []operation{logged(u.name+"act", version)}
	}
}

func (u unit) failingOperations(version string) []operation {
	stop, work, start := u.storing("stop", "down"), u.observing("work", version), u.storing("start", "up")
	work.script = "grep -q yes /srv/ready && " + work.script
	attempt := operation{verb: finally, body: []operation{work, start}}
	ops := []operation{work}
	switch u.kind {
	case enclosed:
		return []operation{u.grouped(stop, attempt)}
	case prepared:
		return []operation{stop, u.grouped(attempt)}
	case loose:
		return []operation{stop, attempt}
	case undone:
		ops = []operation{{verb: withUndo, name: u.name + "undo", body: []operation{stop, work, start}}}
	case failedRead, failedOutput:
		probe := operation{name: u.name + "probe", script: "cat /srv/ready"}
		if u.is(failedRead) {
			probe.verb = read
		}
		ops = []operation{probe, {verb: assert, name: u.name + "check", source: probe.name, equals: "yes"}, work}
	default:
	}
	if u.step {
		return []operation{u.grouped(ops...)}
	}
	return ops
}
