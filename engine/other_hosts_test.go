package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const nextHost = `{ a = "b", b = "c", c = "a" }[self.name]`

var hostnames = []string{"a hostname=A", "b hostname=B", "c hostname=C"}

func TestATaskReadsTheFactsOfOtherHosts(t *testing.T) {
	for value, want := range map[string]string{
		`host.b.facts.hostname`:                                                    "B,B,B",
		`host.b.facts.hostname; hosts = "a"`:                                       "B,,",
		`host[` + nextHost + `].facts.hostname`:                                    "B,C,A",
		`local.next.hostname`:                                                      "B,C,A",
		`host[lower(host.c.facts.hostname)].facts.hostname; hosts = "a"`:           "C,,",
		`join("", [for host in group.g.hosts : host.facts.hostname]); hosts = "a"`: "BC,,",
		`join("", group.g.hosts[*].facts.hostname); hosts = "a"`:                   "BC,,",
		`group.g.hosts[1].facts.hostname; hosts = "a"`:                             "C,,",
		`each.value; for_each = [host.c.facts.hostname]; hosts = "a"`:              "C,,",
		`host[each.value].facts.hostname; for_each = ["c"]; hosts = "a"`:           "C,,",
		`"x"; when = self.facts.hostname == host.b.facts.hostname`:                 ",x,",
		`one([for host in [{ a = { facts = "own" } }] : host.a.facts])`:            "own,own,own",
	} {
		t.Run(value, func(t *testing.T) {
			s := siteOf(t, `locals { next = host[`+nextHost+`].facts }
task "put" "p" {{ key = "k"; value = `+value+` }}
---
group "g" { hosts = [host.b, host.c] }`, hostnames...)
			p := s.start()
			require.NotContains(t, p.lines()[0], "deferred")
			require.NoError(t, p.run())
			require.Equal(t, want, s.values("k"))
		})
	}
}

func TestTheFactsOfAnotherHostAreReadAgainAfterAChange(t *testing.T) {
	s := siteOf(t, `task "exec" "rename" {{ key = "hostname"; value = "new"; hosts = "b" }}
task "put" "p" {{ key = "k"; value = host.b.facts.hostname; hosts = "a" }}`, hostnames...)
	p := s.start()
	require.NotEmpty(t, p.plan.Tasks[1].Hosts[0].Condition)
	require.NoError(t, p.run())
	require.Equal(t, "new,,", s.values("k"))
}

func TestTheDelegateDependsOnTheHost(t *testing.T) {
	for delegate, want := range map[string]string{
		nextHost:                                          "c,a,b",
		`host[` + nextHost + `]; hosts = "a"`:             ",a,",
		nextHost + `; run_once = true`:                    ",a,",
		`{ a = "b", b = "a", c = null }[self.name]`:       "b,a,c",
		`{ a = "c" }[self.name]; when = self.name == "a"`: ",,a",
		`each.value[self.name]; for_each = [{ a = "b" }, { a = "c" }]; hosts = "a"`: ",a,a",
	} {
		t.Run(delegate, func(t *testing.T) {
			s := siteOf(t, `task "put" "p" {{ key = "k"; value = self.name; delegate_to = `+delegate+` }}`)
			require.NoError(t, s.start().run())
			require.Equal(t, want, s.values("k"))
		})
	}
}

func TestAResumeKeepsWorkOnOtherDelegates(t *testing.T) {
	s := siteOf(t, `task "exec" "p" {{ key = "k"; value = self.name; delegate_to = `+nextHost+` }}`)
	s.start().runUntil("a", "run k=c")
	require.NoError(t, s.start().run())
	require.Equal(t, "c,a,b", s.values("k"))
	require.Equal(t, "abc", s.writers("k"))
}

func TestAHostWithoutItsDelegateIsNotChanged(t *testing.T) {
	s := siteOf(t, `task "exec" "pick" {{ key = "picked"; value = "b"; hosts = "a" }}
task "exec" "p" {{ key = "k"; hosts = task.pick.value; delegate_to = { a = "c" }[self.name] }}`)
	require.Error(t, s.start().run())
	require.Equal(t, "b,,", s.values("picked"))
	require.Equal(t, ",,", s.values("k"))
}
