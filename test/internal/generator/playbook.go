package generator

import (
	"fmt"

	"go.yaml.in/yaml/v4"
)

type mapping = map[string]any

// guardExit is the exit status with which a command of the playbook says that its guard has skipped it.
const guardExit = 77

// Playbook is the program in Ansible's YAML. A rolling block is a play of its own.
func (p *Program) Playbook() (string, error) {
	var plays []mapping
	vars := mapping{"files": filesOf, "peers": peerOf}
	if p.factsOf != "" {
		plays = append(plays, mapping{"hosts": "all", "gather_facts": false, "tasks": []mapping{{
			"setup": mapping{"gather_subset": "!all,!min,platform"}, "tags": "always",
			"delegate_to": p.factsOf, "delegate_facts": true, "run_once": true,
		}}})
	}
	for _, l := range p.locals {
		vars[l.name] = l.value.Jinja
	}
	for _, section := range p.sections() {
		play := mapping{"hosts": "all", "gather_facts": false, "vars": vars, "tasks": p.yamlSteps(section, 0)}
		if section[0].Block != "" {
			play["serial"] = 1
		}
		plays = append(plays, play)
	}
	text, err := yaml.Marshal(plays)
	return string(text), err
}

// yamlSteps writes tasks that are within depth groups.
func (p *Program) yamlSteps(tasks []*Task, depth int) []mapping {
	var all []mapping
	for _, s := range stepsOf(tasks, depth) {
		switch {
		case s.task != nil:
			task := s.task.action()
			s.task.addKeywords(task)
			all = append(all, task)
		case s.group.loop.isSet():
			all = append(all, p.yamlLoop(s.group, depth+1)...)
		case s.group == catcherOf(p.tasksIn(s.group, body)[0].places):
			all = append(all, failAfter(s.group, p.yamlGroup(s.group, depth+1))...)
		default:
			all = append(all, p.yamlGroup(s.group, depth+1))
		}
	}
	return all
}

// yamlGroup writes a block. A used runbook is a block with variables, which is what import_tasks makes.
func (p *Program) yamlGroup(g *group, depth int) mapping {
	block := mapping{}
	for _, part := range g.parts {
		block[string(part)] = p.yamlSteps(p.tasksIn(g, part), depth)
	}
	var conditions []string
	if g.hosts != nil {
		conditions = append(conditions, "inventory_hostname in "+list(g.hosts))
	}
	if g.when.isSet() {
		conditions = append(conditions, g.when.Jinja)
	}
	block["when"] = conditions
	block["tags"] = g.tags
	if g.isRunbook() {
		block["vars"] = mapping{argumentName(g): g.argument.Jinja}
	}
	return block
}

// yamlLoop repeats a call for each possible item, because a block cannot have a loop.
func (p *Program) yamlLoop(g *group, depth int) (blocks []mapping) {
	for i := range files {
		block := p.yamlGroup(g, depth)
		block["when"] = fmt.Sprintf("%s | length > %d", g.loop.Jinja, i)
		block["vars"] = mapping{argumentName(g): fmt.Sprintf("{{ (%s)[%d] }}", g.loop.Jinja, i)}
		blocks = append(blocks, block)
	}
	return blocks
}

// failAfter applies on_failure when all hosts have ended a block. Within the block, any_errors_fatal would fail them all.
func failAfter(g *group, block mapping) []mapping {
	failed, tags := g.name+"_failed", []string{"always"}
	return []mapping{
		{"block": []mapping{block}, "rescue": []mapping{{"set_fact": mapping{failed: true}, "tags": tags}}},
		{"fail": mapping{}, "when": failed + " is defined", "tags": tags, "any_errors_fatal": g.onFailure == Stop},
	}
}

// action is the module call of a task. Commands use raw where they can, because it starts no Python on the host.
func (t *Task) action() mapping {
	path, text := t.Path.Jinja, t.Text.Jinja
	switch t.Kind {
	case Content, Tree:
		args := mapping{"dest": path, "content": text, "force": !t.keeps}
		if t.Kind == Tree {
			args = mapping{"dest": path + "/", "src": text + "/"}
		}
		if t.Mode != "" {
			args["mode"] = t.Mode
		}
		return mapping{"copy": args}
	case Copy:
		return mapping{"copy": mapping{"dest": path, "src": text, "remote_src": true, "mode": t.Mode}}
	case Package:
		return mapping{"apt": mapping{"deb": PackageFile}}
	case Touch:
		return mapping{"file": mapping{
			"path": path, "state": "touch", "mode": t.Mode, "access_time": "preserve", "modification_time": "preserve",
		}}
	case Directory:
		if t.owner != "" {
			return mapping{"file": mapping{"path": path, "state": "directory", "mode": t.Mode, "owner": t.owner, "recurse": true}}
		}
		return mapping{"file": mapping{"path": path, "state": "directory", "mode": t.Mode}}
	case Absent:
		if t.RemovesFolder() { // the file module would remove its entries too
			return t.guarded("test ! -e "+path+" &&", "rmdir "+path)
		}
		return mapping{"file": mapping{"path": path, "state": "absent"}}
	case Line:
		args := mapping{"path": path, "line": text, "create": t.Create}
		if t.Match != "" {
			args["regexp"] = t.Match
		}
		if t.InsertAfter != "" {
			args["insertafter"] = t.InsertAfter
		}
		return mapping{"lineinfile": args}
	case Replace:
		return mapping{"replace": mapping{"path": path, "regexp": t.Match, "replace": text}}
	case NoTree:
		return mapping{"file": mapping{"path": path, "state": "absent"}}
	case Account:
		return mapping{"user": mapping{
			"name": accountName, "system": true, "shell": accountShell, "append": t.account.appends,
			"uid": t.account.uid, "home": t.account.home, "create_home": t.account.createHome, "groups": t.account.groups,
		}}
	case Debug:
		return mapping{"debug": mapping{"msg": text}}
	case NoLine:
		return mapping{"lineinfile": mapping{"path": path, "line": text, "state": "absent"}}
	case Assert:
		return mapping{"assert": mapping{"that": []string{text}}}
	case Read:
		task := mapping{"raw": text, "changed_when": false}
		if t.Tests {
			task["failed_when"] = t.Name + ".rc > 1"
		}
		return task
	default:
		task := t.command()
		if t.LeavesGuardOpen { // Ansible does not check a guard again
			task["failed_when"] = t.Name + " is changed"
		}
		return task
	}
}

// command is the module call of a Command. Ansible has no unless or only_if, so the shell decides on those.
func (t *Task) command() mapping {
	switch t.Guard {
	case "creates", "removes":
		return mapping{"shell": mapping{"cmd": t.Text.Jinja, t.Guard: t.GuardArg.Jinja}}
	case "unless":
		return t.guarded(t.GuardArg.Jinja+" &&", t.Text.Jinja)
	case "only_if":
		return t.guarded(t.GuardArg.Jinja+" ||", t.Text.Jinja)
	}
	return mapping{"raw": t.Text.Jinja}
}

// guarded runs a script, unless a guard ends the shell first. The guard includes its operator.
func (t *Task) guarded(guard, script string) mapping {
	return mapping{
		"raw":          fmt.Sprintf("%s exit %d; %s", guard, guardExit, script),
		"changed_when": t.Name + ".rc == 0",
		"failed_when":  fmt.Sprintf("%s.rc not in [0, %d]", t.Name, guardExit),
	}
}

func (t *Task) addKeywords(task mapping) {
	task["name"] = t.Name
	task["register"] = t.Name
	if conditions := t.conditions(); conditions != nil {
		task["when"] = conditions
	}
	if t.FailedWhen.isSet() {
		task["failed_when"] = t.FailedWhen.Jinja
	}
	if t.ChangedWhen.isSet() {
		task["changed_when"] = t.ChangedWhen.Jinja
	}
	if t.Loop.isSet() {
		task["loop"] = inText(t.Loop).Jinja
		task["loop_control"] = mapping{"index_var": itemIndex.Jinja}
	}
	if t.Tags != nil {
		task["tags"] = t.Tags
	}
	if t.user != "" {
		task["become"] = true
		task["become_user"] = t.user
	}
	if t.Once {
		task["run_once"] = true
	}
	if t.Delegate != "" {
		task["delegate_to"] = t.delegate().Jinja
		task["throttle"] = 1
	}
	switch t.OnFailure {
	case Stop:
		task["any_errors_fatal"] = t.Catcher() == ""
	case KeepGoing, Ignore:
		task["ignore_errors"] = true
	}
}

// conditions are the task's own condition, after those that make Ansible do what pxrun does by itself.
func (t *Task) conditions() []string {
	var all []string
	if t.Hosts != nil {
		all = append(all, "inventory_hostname in "+list(t.Hosts))
	}
	if t.Once && t.Block != "" { // Ansible would run it once for each batch
		hasRun := func(result string) string { return fmt.Sprintf("(%[1]s is defined and %[1]s is not skipped)", result) }
		all = append(all, "not "+onAnyHost(t, hasRun))
	}
	stopsAtFailure := t.MayFail && t.Loop.isSet() && t.OnFailure != KeepGoing && t.OnFailure != Ignore
	if stopsAtFailure { // Ansible would go on. Within a loop, the registered result is that of the previous item.
		all = append(all, fmt.Sprintf("%[1]s is not defined or not (%[1]s is failed or %[1]s is skipped)", t.Name))
	}
	if t.When.isSet() {
		all = append(all, t.When.Jinja)
	}
	return all
}
