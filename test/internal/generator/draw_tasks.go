package generator

import (
	"fmt"
	"slices"
)

// RemovesFolder reports whether the task removes a directory, which may have entries.
func (t *Task) RemovesFolder() bool { return t.Kind == Absent && t.Path.HCL == folder }

func (t *Task) loopOver(items []string) {
	t.Items = items
	t.Loop = both("%s", list(items))
}

// drawPath draws a file, or a loop over two files.
func (d *drawer) drawPath(t *Task) (path Expr, names []string) {
	names = slices.Clone(files)
	d.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	if !t.Loop.isSet() && !t.Once && d.extra(18) {
		t.Loop = d.drawOwnFiles(t)
		return both(root+"%s", inText(item)), names
	}
	if t.Loop.isSet() || !d.chance(14) {
		return both(root + names[0]), names[:1]
	}
	t.loopOver(names[:2])
	return both(root+"%s", inText(item)), names[:2]
}

// declare draws the path of a file or line task. pxrun refuses a file task and a line task that disagree with no
// command between them, so such pairs are rare.
func (d *drawer) declare(t *Task) {
	var names []string
	t.Path, names = d.drawPath(t)
	if t.Kind == Touch {
		return
	}
	contested := func(name string) bool { return d.declared[name] != "" && d.declared[name] != t.Kind.Module() }
	if slices.ContainsFunc(names, contested) && d.chance(95) {
		between := d.helperFor(t, "before", Command)
		between.Text = logAction(between, both("between"))
		d.Tasks = append(d.Tasks, between)
		clear(d.declared)
	}
	for _, name := range names {
		d.declared[name] = t.Kind.Module()
	}
}

// sharedWord is a word for a file that several hosts may manage through one delegate. They rarely disagree.
func (d *drawer) sharedWord(t *Task) Expr {
	if t.Delegate != "" && !t.Once && d.chance(95) {
		return both(pick(d, words))
	}
	return d.word(t)
}

func (d *drawer) drawFile(t *Task) {
	t.Kind = pick(d, []Kind{Content, Content, Content, Touch, Absent})
	if t.Kind == Touch || (t.Kind == Content && d.chance(30)) {
		t.Mode = pick(d, fileModes)
	}
	if t.Mode != "" && d.extra(35) {
		t.Mode = pick(d, symbolicModes)
	}
	if t.Kind == Content {
		t.keeps = d.extra(40)
		t.Text = both("%s\n", d.sharedWord(t))
	}
	if (d.folderMade && d.chance(50)) || d.chance(1) {
		t.Path = both(inFolder)
		t.MayFail = t.MayFail || t.Kind != Absent
		return
	}
	d.declare(t)
}

func (d *drawer) drawFolder(t *Task) {
	t.Path = both(folder)
	if d.chance(15) {
		t.Kind = Absent
		t.MayFail = true
		d.folderMade = false
		return
	}
	t.Kind = Directory
	t.Mode = pick(d, folderModes)
	if d.reachesEveryHost(t) {
		d.folderMade = true
	}
}

func (d *drawer) drawLine(t *Task) {
	t.Kind = Line
	switch n := d.IntN(10); {
	case n < 2:
		t.Kind = NoLine
		t.Text = both(pick(d, words))
	case n < 5:
		t.Match = "^key="
		t.Text = both("key=%s", d.sharedWord(t))
	case n < 7:
		t.loopOver(words[d.IntN(2):][:2])
		t.Text = inText(item)
	case d.extra(40):
		t.Text = inText(fileCount)
	default:
		t.Text = d.word(t)
	}
	if t.Kind == Line {
		t.Create = d.chance(95)
		t.MayFail = t.MayFail || !t.Create
	}
	d.declare(t)
}

func logAction(t *Task, word Expr) Expr {
	return both("echo %s %s %s >>"+actionLog, t.Name, inText(self), word)
}

// drawCommand draws a command that logs, changes a path, and prints. Running it twice changes only the log.
func (d *drawer) drawCommand(t *Task) {
	t.Kind = Command
	if d.chance(8) {
		d.drawLongLoop(t)
	}
	path, _ := d.drawPath(t)
	word := d.word(t)
	effect := pick(d, []Expr{
		both("true"),
		both("echo %s >%s", word, path),
		both("echo %s >%s", word, path),
		both("rm -f %s", path),
		both("touch %[1]s; chmod %[2]s %[1]s", path, pick(d, fileModes)),
		both("mkdir -p " + folder),
	})
	if d.chance(3) {
		effect = both("rm -rf " + folder)
		d.folderMade = false
	}
	if d.chance(45) {
		effect = d.drawGuard(t, path, word, effect)
	}
	if t.Loop.isSet() {
		word = both("%s-%s", word, inText(item))
	}
	t.Text = both("%s; %s; %s", logAction(t, word), effect, d.probeWithStderr())
	if !t.isConditional() && d.selects(t) {
		clear(d.declared)
	}
}

// drawLongLoop has more than ten items, whose indexes sort differently as text.
func (d *drawer) drawLongLoop(t *Task) {
	var items []string
	for _, n := range d.Perm(11 + d.IntN(2)) {
		items = append(items, fmt.Sprint("i", n))
	}
	t.loopOver(items)
}

// drawGuard gives a command a guard, and returns an effect that satisfies it.
func (d *drawer) drawGuard(t *Task, path, word, effect Expr) Expr {
	t.Guard = pick(d, []string{"creates", "removes", "unless", "only_if"})
	t.GuardArg = path
	switch t.Guard {
	case "creates":
		effect = both("echo %s >%s", word, path)
	case "removes":
		effect = both("rm %s", path)
	case "unless":
		t.GuardArg = both("grep -qsx %s %s", word, path)
		effect = both("echo %s >>%s", word, path)
	default:
		t.GuardArg = d.test()
		return effect
	}
	if d.chance(2) {
		t.LeavesGuardOpen = true
		t.MayFail = true
		return both("true")
	}
	return effect
}

// drawFailingCommand draws a command that logs, and then always fails for one host.
func (d *drawer) drawFailingCommand(t *Task) {
	t.Kind = Command
	t.MayFail = true
	t.FailsOn = pick(d, Hosts)
	t.OnFailure = pick(d, []string{Stop, Continue, Continue, KeepGoing, KeepGoing})
	word, bad := both("try"), "try"
	if d.chance(30) {
		t.loopOver(words)
		word, bad = inText(item), pick(d, words)
	}
	t.Text = both("%s; test %s-%s != %s-%s", logAction(t, word), inText(self), word, t.FailsOn, bad)
}

// probe is shell text that prints one word about a file.
func (d *drawer) probe() Expr {
	return both(pick(d, []string{
		"cat %s 2>/dev/null | wc -l",
		"cat %s 2>/dev/null | tail -n 1",
		"stat -c %%a %s 2>/dev/null || echo none",
	}), root+pick(d, files))
}

// probeWithStderr is a probe that may print a second word on standard error.
func (d *drawer) probeWithStderr() Expr {
	if d.extra(60) {
		return both("%s; echo err-$(%s) >&2", d.probe(), d.probe())
	}
	return d.probe()
}

// test is shell text that exits with 0 or 1.
func (d *drawer) test() Expr {
	path := root + pick(d, files)
	return pick(d, []Expr{
		both("test -e %s", path),
		both("test ! -e %s", path),
		both("cat %s 2>/dev/null | grep -q %s", path, pick(d, words)),
		both("test -d " + folder),
	})
}

func (d *drawer) drawRead(t *Task) {
	t.Kind = Read
	switch n := d.IntN(100); {
	case n < 30:
		t.Tests = true
		t.Text = d.test()
	case n < 35:
		t.MayFail = true
		t.Text = both("wc -l <%s", root+pick(d, files))
	default:
		t.Text = d.probeWithStderr()
	}
}

func (d *drawer) drawAssert(t *Task) {
	t.Kind = Assert
	t.MayFail = true
	t.Delegate = ""
	t.Text = or(d.condition(t), or(d.condition(t), not(equals(self, pick(d, Hosts)))))
}

// drawRescue adds a command that runs because a task has failed.
func (d *drawer) drawRescue(failed *Task) {
	t := d.newTask()
	t.Tags = failed.Tags
	t.When = endedAnywhere(failed, "failed")
	if failed.OnFailure == KeepGoing {
		t.When = pick(d, []Expr{t.When, ended(failed, t, "failed"), ended(failed, t, "failed"), hasStatus(failed, t, "failed")})
		t.OnFailure = pick(d, []string{Stop, KeepGoing})
	}
	if failed.OnFailure == Ignore {
		t.When = ended(failed, t, "failed")
	}
	t.Kind = Command
	t.Text = both("%s; echo rescued", logAction(t, both("rescue")))
	d.Tasks = append(d.Tasks, t)
}

// hasItemResults reports whether each host has its own result for each item of a task.
func (d *drawer) hasItemResults(t *Task) bool {
	return t.Items != nil && t.Hosts == nil && !t.Once && t.FailsOn == "" && t.OnFailure != Ignore && d.selects(t)
}

// drawItemHandler adds a command that runs for each item that a task has changed.
func (d *drawer) drawItemHandler(source *Task) {
	t := d.newTask()
	t.Kind = Command
	t.Once = false
	t.Tags = source.Tags
	word := inText(item)
	switch d.IntN(3) {
	case 0:
		t.Loop = itemsOf(source)
		t.When = both("%s.changed", item)
		word = inText(itemIndex)
	case 1:
		t.Loop = changedItemsOf(source)
	default:
		t.loopOver(source.Items)
		t.When = itemChanged(source)
	}
	t.Text = logAction(t, word)
	d.Tasks = append(d.Tasks, t)
}
