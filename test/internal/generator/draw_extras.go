package generator

// drawExtra draws one of the tasks that a basic program lacks.
func (d *drawer) drawExtra(t *Task) {
	pick(d, []func(*Task){
		d.drawJudgedCommand, d.drawJudgedCommand, d.drawDebug, d.drawAccount, d.drawInsertion, d.drawReplacement, d.drawTree, d.drawTree,
		d.drawCopy, d.drawOwnership, d.drawCommandAsUser, d.drawPackage,
	})(t)
}

// drawJudgedCommand draws a command or script with failed_when, changed_when or both.
func (d *drawer) drawJudgedCommand(t *Task) {
	t.Kind = Command
	word := both(ScriptWord)
	t.Script = t.Delegate == "" && d.chance(40)
	if !t.Script && d.chance(25) {
		t.loopOver(words[:2])
		word = inText(item)
	}
	t.Text = both("%s; echo %s >%s; %s", logAction(t, word), d.word(t), root+pick(d, files), d.probe())
	switch d.IntN(3) {
	case 0:
		t.Text = both("%s; exit 3", t.Text)
		t.FailedWhen = spell("result.%[2]s != 3", "%[1]s.rc != 3", t.Name, "exit")
	case 1:
		t.MayFail = true
		t.FailsOn = pick(d, Hosts)
		t.OnFailure = pick(d, []string{Stop, Continue, Ignore})
		t.Text = both("%s; echo bad-%s >&2", t.Text, inText(self))
		t.FailedWhen = spell(`strcontains(result.stderr, "bad-%[2]s")`, `"bad-%[2]s" in %[1]s.stderr`, t.Name, t.FailsOn)
	}
	if !t.FailedWhen.isSet() || d.chance(40) {
		printed := equals(Expr{"result.stdout", stdout(t).Jinja}, pick(d, []string{"1", "red", "644"}))
		t.ChangedWhen = pick(d, []Expr{printed, not(printed), or(printed, equals(self, pick(d, Hosts))), both("false")})
	}
}

func (d *drawer) drawDebug(t *Task) {
	t.Kind = Debug
	t.Delegate = ""
	t.Text = both("debug:%s:%s:%s:end", t.Name, inText(self), d.word(t))
}

func (d *drawer) drawAccount(t *Task) {
	t.Kind = Account
	t.account = account{
		uid:        901 + d.IntN(2),
		home:       pick(d, homes),
		createHome: d.chance(60),
		appends:    d.chance(60),
		groups:     pick(d, [][]string{{"adm"}, {"adm", "users"}, {"users"}}),
	}
}

func (d *drawer) drawInsertion(t *Task) {
	t.Kind = Line
	t.Create = true
	t.InsertAfter = pick(d, []string{"^(red|green)", "^blue", "^[a-z]+$"})
	t.Text = both("after-%s", d.word(t))
	if d.chance(35) {
		t.Text = inText(fileCount)
	}
	if d.chance(25) {
		t.Match = "^key="
		t.Text = both("key=%s", pick(d, words))
	}
	d.declare(t)
}

// drawReplacement draws a replacement that a second run does not repeat. It fails if its file is missing.
func (d *drawer) drawReplacement(t *Task) {
	rule := pick(d, [][2]string{{`^(red|blue)$`, `\1-\1`}, {`^(key)=(\w+)$`, `\2=\1`}, {`e(.?)$`, `E\1`}, {`(r|u)e`, `\1E`}})
	t.Kind = Replace
	t.MayFail = true
	t.Match = rule[0]
	t.Text = both("%s", rule[1])
	d.declare(t)
	if d.chance(85) {
		touch := d.helperFor(t, "touch", Touch)
		touch.Path = t.Path
		touch.Loop = t.Loop
		touch.Mode = pick(d, fileModes)
		d.Tasks = append(d.Tasks, touch)
	}
}

func (d *drawer) drawTree(t *Task) {
	t.Path = both(folder)
	if d.chance(45) {
		t.Kind = NoTree
		d.folderMade = false
		return
	}
	t.Kind = Tree
	t.Text = both(pick(d, []string{"deep", "flat"}))
	t.Mode = pick(d, []string{"", "0600"})
	d.folderMade = d.folderMade || d.reachesEveryHost(t)
}

// drawCopy draws a copy on the host, which fails if its source is missing. Without a mode, the tools differ on private sources.
func (d *drawer) drawCopy(t *Task) {
	t.Kind = Copy
	t.MayFail = true
	t.Text = both(root + pick(d, files))
	t.Mode = pick(d, fileModes)
	d.declare(t)
	if d.chance(85) {
		fill := d.helperFor(t, "fill", Content)
		fill.Path = t.Text
		fill.Text = both("default\n")
		fill.keeps = true
		d.Tasks = append(d.Tasks, fill)
	}
}

func (d *drawer) drawOwnership(t *Task) {
	t.Kind = Directory
	t.Path = both(folder)
	t.owner = pick(d, []string{"daemon", "nobody"})
	t.Mode = pick(d, append([]string{"0750"}, symbolicModes...))
	d.folderMade = d.folderMade || d.reachesEveryHost(t)
}

func (d *drawer) drawCommandAsUser(t *Task) {
	t.Kind = Command
	t.user = pick(d, []string{"daemon", "nobody"})
	t.Text = both("%s; test $(id -un) = %s || exit 9; %s; id -un >&2", logAction(t, d.word(t)), t.user, d.probe())
}

func (d *drawer) drawPackage(t *Task) { t.Kind = Package }
