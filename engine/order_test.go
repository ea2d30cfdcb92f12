package engine_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// In the runbooks of these tests, "{{ x; y }}" is a block with one attribute on each line.

func TestEachTaskSeesWhatEarlierTasksLeft(t *testing.T) {
	tests := map[string]struct {
		tasks string
		state []string
		plan  []string
		// values and writers are what site.values and site.writers give afterwards, by key.
		values, writers map[string]string
	}{
		"a read after a command": {
			tasks: `task "exec" "rotate" {{ hosts = ["a"]; key = "key"; value = "new" }}
				task "get" "key" {{ hosts = ["a"]; key = "key" }}
				task "put" "copy" {{ key = "copy"; value = task.key.value }}`,
			state:  []string{"a key=old", "b copy=old"},
			plan:   []string{"rotate a: run key=new", "key a: (if needed after task rotate)", "copy abc: deferred"},
			values: map[string]string{"copy": "new,new,new"},
		},
		"a read of another host's change": {
			tasks: `task "put" "rotate" {{ hosts = ["a"]; key = "key"; value = "new" }}
				task "get" "key" {{ hosts = ["b"]; key = "key"; from = "a" }}
				task "put" "copy" {{ hosts = ["b"]; key = "copy"; value = task.key.value }}`,
			state:  []string{"a key=old", "b copy=old"},
			plan:   []string{"rotate a: update key=new", "key b: (if needed after task rotate)", "copy b: deferred"},
			values: map[string]string{"copy": ",new,"},
		},
		"a read before any change is certain": {
			tasks: `task "get" "key" {{ key = "key" }}
				task "put" "copy" {{ key = "copy"; value = task.key.value }}`,
			state:  []string{"a key=1", "bc key=2", "c copy=2"},
			plan:   []string{"copy a: create copy=1", "copy b: create copy=2"},
			values: map[string]string{"copy": "1,2,2"},
		},
		"a change, then its check": {
			tasks: `task "put" "conf" {{ key = "conf"; value = "new" }}
				task "get" "read" {{ key = "conf" }}
				task "check" "took" {{ that = task.read.value == "new" }}`,
			state:  []string{"ab conf=old"},
			plan:   []string{"conf ab: update conf=new", "conf c: create conf=new", "read abc: (if needed after task conf)", "took abc: deferred"},
			values: map[string]string{"conf": "new,new,new"},
		},
		"a guard that an earlier task opens": {
			tasks: `task "put" "stamp" {{ key = "stamp"; value = "" }}
				task "exec" "install" {{ key = "live"; unless = "stamp" }}`,
			state:   []string{"abc stamp=1"},
			plan:    []string{"stamp abc: delete stamp", "install abc: (if needed after task stamp)"},
			writers: map[string]string{"live": "abc"},
		},
		"stop, work, start": {
			tasks: `task "put" "conf" {{ key = "conf"; value = "new" }}
				task "put" "stop" {{ key = "service"; value = "down"; when = task.conf.changed }}
				task "put" "start" {{ key = "service"; value = "up" }}`,
			state:   []string{"abc service=up", "ac conf=new"},
			plan:    []string{"conf b: create conf=new", "stop b: update service=down (if task.conf.changed)", "start b: (if needed after task stop)"},
			values:  map[string]string{"service": "up,up,up"},
			writers: map[string]string{"service": "bb"},
		},
		"a deletion of what a command makes is shown": {
			tasks: `task "exec" "build" {{ hosts = ["a"]; key = "tmp" }}
				task "put" "clean" {{ key = "tmp"; value = "" }}`,
			plan:   []string{"build a: run tmp=1", "clean a: delete tmp (if it exists after task build)"},
			values: map[string]string{"tmp": ",,"},
		},
		"a deletion whose key comes from a read is shown": {
			tasks: `task "exec" "build" {{ hosts = ["a"]; key = "victim"; value = "tmp" }}
				task "get" "now" {{ hosts = ["a"]; key = "known" }}
				task "get" "later" {{ hosts = ["a"]; key = "victim" }}
				task "put" "old" {{ hosts = ["a"]; key = task.now.value; value = "" }}
				task "put" "one" {{ hosts = ["a"]; key = task.later.value; value = ""; ensure = "absent" }}
				task "put" "each" {{ hosts = ["a"]; for_each = split(",", task.later.value); key = each.value; value = ""; ensure = "absent" }}`,
			state: []string{"a known=data", "a data=1", "a tmp=1"},
			plan: []string{
				"build a: run victim=tmp", "now a: (if needed after task build)", "later a: (if needed after task build)",
				"old a: delete data (based on the expected result of task now)",
				"one a: delete the put that task one names (depends on the result of task later)",
				"each: deferred", "each a: delete the put that task each names (depends on the result of task later)",
			},
			values: map[string]string{"data": ",,", "tmp": ",,"},
		},
		"a follow-up that nothing calls for is only checked again": {
			tasks: `task "exec" "update" {{ hosts = ["a"]; key = "conf"; value = "spoilt" }}
				task "put" "conf" {{ key = "conf"; value = "ours" }}
				task "exec" "restart" {{ key = "restart"; when = task.conf.changed }}`,
			state:   []string{"abc conf=ours"},
			plan:    []string{"update a: run conf=spoilt", "conf a: (if needed after task update)", "restart a: (if task.conf.changed)"},
			writers: map[string]string{"restart": "a"},
		},
		"a problem that a command solves": {
			tasks: `task "exec" "prepare" {{ key = "dir" }}
				task "put" "file" {{ key = "file"; value = "x"; needs = "dir" }}`,
			plan:   []string{"prepare abc: run dir=1", "file abc: (if needed after task prepare)"},
			values: map[string]string{"file": "x,x,x"},
		},
		"facts are read again": {
			tasks: `task "exec" "rename" {{ hosts = ["a"]; key = "hostname"; value = "new" }}
				task "put" "motd" {{ key = "motd"; value = self.facts.hostname }}
				task "put" "flag" {{ key = "flag"; value = "x"; when = self.facts.hostname == "new" }}`,
			state:  []string{"abc hostname=old", "abc motd=old"},
			plan:   []string{"rename a: run hostname=new", "motd a: (if needed after task rename)", "flag a: (if needed after task rename)"},
			values: map[string]string{"motd": "new,old,old", "flag": "x,,"},
		},
		"the output of a command": {
			tasks: `task "exec" "token" {{ key = "t"; value = self.name }}
				task "put" "keep" {{ hosts = ["b"]; key = "keep"; value = "${task.token.value}${task.token.results.c.value}" }}`,
			plan:   []string{"token a: run t=a", "token b: run t=b", "token c: run t=c", "keep b: deferred"},
			values: map[string]string{"keep": ",bc,"},
		},
		"a follow-up runs where its task has changed": {
			tasks: `task "put" "conf" {{ hosts = ["a", "b"]; key = "conf"; value = "new" }}
				task "exec" "own" {{ key = "own"; when = task.conf.changed }}
				task "exec" "any" {{ key = "any"; when = task.conf.any_changed }}
				task "exec" "once" {{ key = "once"; when = task.conf.changed; run_once = true }}`,
			state: []string{"a conf=new"},
			plan: []string{
				"conf b: create conf=new", "own bc: run own=1 (if task.conf.changed)", "any abc: run any=1 (if task.conf.any_changed)",
				"once a: run once=1 (if task.conf.changed)",
			},
			writers: map[string]string{"own": "bc", "any": "abc", "once": "a"},
		},
		"arguments, hosts and items that depend on a change are shown as expected": {
			tasks: `task "put" "conf" {{ for_each = toset(["p", "q"]); key = each.key; value = "new" }}
				task "put" "args" {{ key = "args"; value = task.conf.changed ? "yes" : "" }}
				task "exec" "hosts" {{ key = "hosts"; hosts = [for h, r in task.conf.results : h if r.changed] }}
				task "exec" "items" {{ key = "re-${each.key}"; for_each = { for k, v in task.conf.items : k => v if v.changed } }}`,
			state: []string{"abc p=new", "ac q=new"},
			plan: []string{
				"conf b: create q=new", "args b: create args=yes (based on the expected result of task conf)",
				"hosts: deferred", "hosts b: run hosts=1 (based on the expected result of task conf)",
				"items b: deferred", "items b: run re-q=1 (based on the expected result of task conf)",
			},
			writers: map[string]string{"args": "b", "hosts": "b", "re-p": "", "re-q": "b"},
		},
		"a skipped item has a result": {
			tasks: `task "put" "conf" {{ for_each = toset(["p", "q"]); key = each.key; value = "x"; when = self.name != "b" || each.key == "p" }}
				task "exec" "reload" {{ for_each = toset(["q"]); key = "re-q"; when = task.conf.items[each.key].changed }}
				task "exec" "each" {{ for_each = task.conf.items; key = "each-${each.key}" }}`,
			writers: map[string]string{"re-q": "ac", "each-p": "abc", "each-q": "ac"},
		},
		"a follow-up after a rolling block with an idle host": {
			tasks: `rolling "all" {{ over = ["a", "b", "c"]
				task "serve" "out" {{ value = "yes" }}
				task "put" "conf" {{ key = "conf"; value = "new" }}
				task "serve" "in" {{ value = "" }} }}
				task "exec" "reload" {{ key = "reload"; when = task.conf.changed }}`,
			state:   []string{"b conf=new"},
			writers: map[string]string{"reload": "ac", "drained": "aacc"},
		},
		"a follow-up after a rolling block without hosts": {
			tasks: `task "put" "first" {{ key = "first"; value = "x" }}
				rolling "none" {{ over = [for h, r in task.first.results : h if r.failed]; task "exec" "conf" {{ key = "conf" }} }}
				task "exec" "reload" {{ key = "reload"; when = task.conf.changed }}`,
			writers: map[string]string{"first": "abc", "reload": ""},
		},
		"run_once in a rolling block waits for its condition": {
			tasks: `rolling "all" {{ over = ["a", "b", "c"]
				task "put" "conf" {{ key = "conf"; value = "new" }}
				task "exec" "announce" {{ key = "said"; when = task.conf.changed; run_once = true }} }}`,
			state:   []string{"a conf=new"},
			writers: map[string]string{"said": "b"},
		},
		"a later task of a rolling block changes what an earlier one reads on the next host": {
			tasks: `rolling "all" {{ over = ["a", "b"]
				task "get" "count" {{ key = "count"; from = "c" }}
				task "put" "seen" {{ key = "seen"; value = task.count.value }}
				task "exec" "raise" {{ key = "count"; value = "2"; delegate_to = "c" }} }}`,
			state:  []string{"c count=1", "ab seen=1"},
			values: map[string]string{"seen": "1,2,"},
		},
		"the hosts of a delegated task go one after another": {
			tasks:   `task "exec" "init" {{ key = "made"; unless = "made"; delegate_to = "c" }}`,
			plan:    []string{"init a: run made=1", "init bc: run made=1 (if needed after task init)"},
			writers: map[string]string{"made": "c"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := siteOf(t, test.tasks, test.state...)
			p := s.start()
			if test.plan != nil {
				assert.Equal(t, test.plan, p.lines())
			}
			require.NoError(t, p.run())
			for key, want := range test.values {
				assert.Equal(t, want, s.values(key), key)
			}
			for key, want := range test.writers {
				assert.Equal(t, want, s.writers(key), key)
			}
		})
	}
}

func TestNoValueOfThePlanReachesTheRun(t *testing.T) {
	s := siteOf(t, `task "get" "key" {{ key = "key" }}
		task "put" "copy" {{ key = "copy"; value = task.key.value }}
		task "put" "each" {{ for_each = [task.key.value]; key = "each"; value = each.value }}`, "abc key=old")
	p := s.start(func(cfg *engine.Config) { cfg.Unreviewed = true })
	s.machines["b"].put("key", "new")
	require.NoError(t, p.run())
	assert.Equal(t, "old,new,old", s.values("copy"))
	assert.Equal(t, "old,new,old", s.values("each"))
}

func TestAResultOfThePlanIsNotKeptForTheRun(t *testing.T) {
	s := siteOf(t, `task "get" "key" {{ key = "key" }}
		task "check" "old" {{ that = task.key.value == "old" }}
		task "put" "after" {{ key = "after"; value = "x" }}`, "abc key=old")
	p := s.start()
	s.machines["b"].put("key", "new")
	require.Error(t, p.run())
	assert.Equal(t, ",,", s.values("after"))
}

func TestAFailureThatThePlanDidNotExpectReachesLaterTasks(t *testing.T) {
	s := siteOf(t, `task "put" "try" {{ key = "try"; value = "x"; on_failure = "keep_going" }}
		task "put" "note" {{ key = "note"; value = task.try.failed ? "failed" : "passed" }}`)
	s.failOn("b", "try")
	require.Error(t, s.start().run())
	assert.Equal(t, "passed,failed,passed", s.values("note"))
}

func TestAChangeBySomebodyElseMakesThePlanStale(t *testing.T) {
	for name, first := range map[string]string{
		"after a change of another path":  `task "put" "first" {{ key = "other"; value = "x" }}`,
		"after a command on another host": `task "exec" "first" {{ hosts = ["a"]; key = "other" }}`,
	} {
		t.Run(name, func(t *testing.T) {
			s := siteOf(t, first+"\n"+`task "put" "conf" {{ key = "conf"; value = "ours" }}`, "abc conf=ours")
			p := s.start()
			s.machines["b"].put("conf", "theirs")
			require.Error(t, p.run())
			assert.Equal(t, "ours,theirs,ours", s.values("conf"))
		})
	}
}

func TestAConditionalTaskMakesNoDeletionThatWasNotShown(t *testing.T) {
	s := siteOf(t, `task "exec" "build" {{ key = "data" }}
		task "put" "conf" {{ key = "conf"; value = "x"; purges = "data" }}`)
	require.Error(t, s.start().run())
	assert.Equal(t, "1,1,1", s.values("data"))
}

func TestAPlanThatKnowsItWillFailIsRefused(t *testing.T) {
	for name, tasks := range map[string]string{
		"a check before any change": `task "get" "read" {{ key = "conf" }}
			task "check" "new" {{ that = task.read.value == "new" }}`,
		"a problem that the earlier change cannot solve": `task "put" "first" {{ key = "first"; value = "x" }}
			task "put" "second" {{ key = "second"; value = "x"; needs = "missing" }}`,
		"such a problem in a follow-up": `task "put" "first" {{ key = "first"; value = "x" }}
			task "put" "second" {{ key = "second"; value = "x"; needs = "missing"; when = task.first.changed }}`,
	} {
		t.Run(name, func(t *testing.T) {
			assert.Error(t, siteOf(t, tasks, "abc conf=old").start().plan.Blocked())
		})
	}
}

func TestAReadThatFailsInThePlanGetsItsRetries(t *testing.T) {
	s := siteOf(t, `task "get" "ready" {{ key = "ready"; retry { attempts = 2 } }}`, "ac ready=1")
	p := s.start()
	assert.Equal(t, []string{"ready b: deferred"}, p.lines())
	s.machines["b"].put("ready", "1")
	assert.NoError(t, p.run())
}

func TestTheOutputOfATaskThatDidNotRunIsAnError(t *testing.T) {
	use := "\n" + `task "put" "copy" {{ hosts = ["b"]; key = "copy"; value = task.token.value }}`
	limit := func(cfg *engine.Config) { cfg.Limit = []string{"b"} }
	for name, source := range map[string]string{
		"by its hosts":     `task "get" "token" {{ hosts = ["a"]; key = "token" }}`,
		"by its condition": `task "get" "token" {{ key = "token"; when = self.name == "a" }}`,
		"by its guard":     `task "exec" "token" {{ key = "x"; unless = "token" }}`,
		"by its tags":      `task "get" "token" {{ key = "token"; tags = ["never"] }}`,
	} {
		t.Run(name, func(t *testing.T) {
			p := siteOf(t, source+use, "abc token=1").start(limit)
			assert.ErrorContains(t, p.plan.Blocked(), `Task "copy" uses the output "value" of task "token", which did not run`)
		})
	}
}

func TestAFailureOnOneHost(t *testing.T) {
	tests := map[string]struct {
		policy, then string
		writers      string
	}{
		"run_once moves to the next host": {"continue", `task "put" "t" {{ key = "then"; value = "x"; run_once = true }}`, "b"},
		"a rolling block does the others": {"continue", `rolling "r" {{ over = ["a", "b", "c"]; task "exec" "t" {{ key = "then" }} }}`, "bc"},
		"any_failed reaches the others":   {"continue", `task "exec" "t" {{ key = "then"; when = task.first.any_failed }}`, "bc"},
		"a rescue runs where it happened": {
			"keep_going", `task "exec" "t" {{ key = "then"; value = task.first.value; when = task.first.failed; on_failure = "keep_going" }}`, "a",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := siteOf(t, `task "exec" "first" {{ key = "first"; on_failure = "`+test.policy+`" }}`+"\n"+test.then)
			s.failOn("a", "first")
			require.Error(t, s.start().run())
			assert.Equal(t, test.writers, s.writers("then"))
		})
	}
}

func TestAFailureInARollingBlockCanBeRepaired(t *testing.T) {
	for when, want := range map[string][]string{"task.deploy.failed": {"abc", "b"}, "true": {"ab", "a"}} {
		s := siteOf(t, `rolling "r" {{ over = ["a", "b", "c"]
			task "exec" "deploy" {{ key = "deploy"; on_failure = "keep_going" }}
			task "exec" "then" {{ key = "then"; when = `+when+` }} }}`)
		s.failOn("b", "deploy")
		require.Error(t, s.start().run())
		assert.Equal(t, want, []string{s.writers("deploy"), s.writers("then")}, when)
	}
}

func TestContinuePassesAMissingOutput(t *testing.T) {
	s := siteOf(t, `task "get" "token" {{ key = "token"; when = self.name != "b" }}
		task "put" "copy" {{ key = "copy"; value = task.token.value; on_failure = "continue" }}`, "abc token=1")
	rig := s.engine(t)
	_, err := rig.apply(t, s.load())
	require.Error(t, err)
	assert.Equal(t, "1,,1", s.values("copy"))
}

func TestContinueGoesOnWithoutAHostThatIsDown(t *testing.T) {
	s := siteOf(t, `task "put" "first" {{ key = "first"; value = "x"; on_failure = "continue" }}
		task "put" "second" {{ key = "second"; value = "x" }}
		task "exec" "once" {{ key = "once"; run_once = true }}
		rolling "r" {{ over = ["a", "b", "c"]; task "exec" "each" {{ key = "each" }} }}`)
	s.machines["a"].down = true
	require.Error(t, s.start().run())
	assert.Equal(t, []string{"bc", "b", "bc"}, []string{s.writers("second"), s.writers("once"), s.writers("each")})
}

func TestARunOnceTaskThatFailsInThePlanFailsForAllHosts(t *testing.T) {
	s := siteOf(t, `task "check" "once" {{ that = self.name != "a"; run_once = true; on_failure = "continue" }}
		task "exec" "then" {{ key = "then" }}`)
	p := s.start()
	require.Error(t, p.run())
	for _, done := range bodies[event.HostDone](p.rec) {
		assert.NotContains(t, done.Error, "stale")
	}
	assert.Empty(t, s.writers("then"))
}

func TestARunOnceTaskPassesOnFromAHostThatIsDown(t *testing.T) {
	s := siteOf(t, `task "exec" "once" {{ key = "once"; run_once = true; on_failure = "continue" }}
		task "exec" "then" {{ key = "then" }}`)
	s.machines["a"].down = true
	require.Error(t, s.start().run())
	assert.Equal(t, []string{"b", "bc"}, []string{s.writers("once"), s.writers("then")})
}

func TestMaxFailedEndsABlockThatSkipsFailedHosts(t *testing.T) {
	s := siteOf(t, `rolling "r" {{ over = ["a", "b", "c"]; max_failed = 1; on_node_failure = "skip"; task "exec" "t" {{ key = "deploy" }} }}`)
	s.failOn("a", "deploy")
	s.failOn("b", "deploy")
	require.Error(t, s.start().run())
	assert.Equal(t, "ab", s.writers("deploy"))
}

func TestAPlanWarnsOfADelegateOutsideTheLimit(t *testing.T) {
	s := siteOf(t, `task "exec" "register" {{ key = "member"; delegate_to = "b" }}`)
	assert.Empty(t, s.start().warnings())
	p := s.start(func(cfg *engine.Config) { cfg.Limit = []string{"a"} })
	assert.Equal(t, []string{"task register changes its delegate b, although --limit excludes that host"}, p.warnings())
}

func TestTagsAlwaysAndNever(t *testing.T) {
	const tasks = `task "exec" "plain" {{ key = "plain"; run_once = true }}
		task "exec" "always" {{ key = "always"; run_once = true; tags = ["always"] }}
		task "exec" "wipe" {{ key = "wipe"; run_once = true; tags = ["never", "wipe"] }}`
	for _, test := range []struct{ tags, skipped, want string }{
		{"", "", "plain always"}, {"wipe", "", "always wipe"}, {"never", "always", "wipe"}, {"other", "", "always"},
	} {
		s := siteOf(t, tasks)
		require.NoError(t, s.start(func(cfg *engine.Config) {
			cfg.Tags = strings.Fields(test.tags)
			cfg.SkipTags = strings.Fields(test.skipped)
		}).run())
		ran := strings.NewReplacer("set a ", "", "=1", "").Replace(strings.Join(s.notes(), " "))
		assert.Equal(t, test.want, ran, "%+v", test)
	}
}

func TestAFollowUpIsDueInALaterRunOnlyWhereAnEditMayHaveHappened(t *testing.T) {
	const tasks = `task "put" "conf" {{ key = "conf"; value = self.name == "a" ? "VALUE" : "good" }}
		task "exec" "restart" {{ key = "restart"; when = task.conf.changed }}`
	for value, restarted := range map[string]string{"invalid": "b", "new": "ab"} {
		s := siteOf(t, strings.Replace(tasks, "VALUE", value, 1), "ac conf=good")
		s.failOn("a", "conf")
		require.Error(t, s.start().run())

		s.journal = nil
		s.text = strings.Replace(s.text, `"`+value+`"`, `"good"`, 1)
		require.NoError(t, s.start().run())
		assert.Equal(t, restarted, s.writers("restart"), value)
		assert.Empty(t, s.machines["a"].noteFiles)
	}
}

func TestAFollowUpThatOnlyReadsIsDueUntilItSucceeds(t *testing.T) {
	s := siteOf(t, `task "put" "conf" {{ key = "conf"; value = "new" }}
		task "get" "smoke" {{ key = "healthy"; when = task.conf.changed }}`, "ac healthy=1")
	require.Error(t, s.start().run())
	s.journal = nil
	assert.Equal(t, []string{"smoke b: error"}, s.start().lines())
	s.machines["b"].put("healthy", "1")
	require.NoError(t, s.start().run())
	assert.Empty(t, s.machines["b"].noteFiles)
}

func TestASavedPlanIsStaleIfSomebodyChangesWhatItReads(t *testing.T) {
	s := siteOf(t, `task "put" "motd" {{ hosts = ["a"]; key = "motd"; value = "x" }}
		task "get" "word" {{ hosts = ["a"]; key = "word" }}
		task "put" "copy" {{ hosts = ["a"]; key = "copy"; value = task.word.value }}`, "a word=one")
	saved := s.start()
	assert.Contains(t, saved.lines(), "copy a: deferred")
	require.NoError(t, saved.plan.Same(s.start().plan))
	s.machines["a"].put("word", "two")
	assert.Error(t, saved.plan.Same(s.start().plan))
}

func TestOnlyTheClockMayChangeBetweenPlanAndRun(t *testing.T) {
	for key, want := range map[string]string{"clock": "x,,", "name": ",,"} {
		s := siteOf(t, `task "get" "read" {{ hosts = ["a"]; key = "`+key+`" }}
			task "put" "dir" {{ hosts = ["a"]; key = "dir${task.read.value}"; value = "x" }}`, "a "+key+"=1")
		p := s.start()
		s.machines["a"].put(key, "2")
		assert.Equal(t, key == "clock", p.run() == nil, key)
		assert.Equal(t, want, s.values("dir2"), key)
	}
}
