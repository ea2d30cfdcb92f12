package system_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSystemAccounts(t *testing.T) {
	s := simulatedScratch(t)
	for _, step := range []struct{ args, look, want string }{
		{`name = "a" | system = true | create_home = false`, "getent passwd a; ls /home", "/home/a:/usr/sbin/nologin"},
		{`name = "a" | system = true`, "test -e /home/a || echo missing", "missing"},
		{`name = "a" | system = true | create_home = true`, "stat -c %U /home/a", "^a"},
		{`name = "a" | system = true | create_home = true`, "chmod 750 /home/a; echo done", "done"},
		{`name = "a" | system = true | create_home = true`, "stat -c %a /home/a", "750"},
		{`name = "b" | uid = 480 | group = "apps" | gid = 481 | home = "@/x/b"`, "stat -c %u:%g:%G x/b", "480:481:apps"},
		{`name = "b" | uid = 482 | group = "b" | home = "@/b"`, "stat -c %u:%G b", "482:b"},
		{`name = "c" | home = "@/x" | group = "apps"`, "stat -c %U x", "root"},
		{`name = "b" | system = true | ensure = "absent"`, "getent passwd b || echo gone", "gone"},
	} {
		s.runTask("account " + step.args + ` | allow_lost_logins = ["pxrun"]`) // this connection does not name its user
		require.Regexp(t, step.want+`\s*$`, s.sh(step.look), step.args)
	}
}

func TestWhichIdentitiesAreRefused(t *testing.T) {
	s := simulatedScratch(t)
	s.sh("useradd -u 480 old; mkdir -p h/.ssh")
	for args, problem := range map[string]string{
		`name = "a" | uid = 480`:                            "belongs to the user old",
		`name = "a" | uid = 0`:                              "belongs to the user root",
		`name = "a" | uid = 470`:                            "belongs to the user first",
		`name = "a" | gid = 480`:                            "belongs to the group old",
		`name = "a" | group = "old" | gid = 481`:            "has the ID 480",
		`name = "a" | group = "typo"`:                       "the group typo does not exist",
		`name = "a" | home = "@/h"`:                         "would get the SSH keys in it",
		`name = "old" | home = "@/h"`:                       "would get that user's SSH keys",
		`name = "old" | home = "@/new"`:                     "pxrun logs in with this account",
		`name = "old" | ensure = "absent"`:                  "it is a system account",
		`name = "root" | home = "@/new"`:                    "the system depends",
		`name = "root" | system = true | ensure = "absent"`: "it is a system account",
	} {
		_, err := s.planAll(`account name = "first" | uid = 470`, "account "+args)
		requireRefusal(t, err, problem)
	}
}

func TestWhichTakenIDsACommandMayFree(t *testing.T) {
	s := simulatedScratch(t)
	s.sh("useradd -u 480 old")
	const command, first = `command run = "true"`, `account name = "first" | uid = 470`
	for id, problem := range map[string]string{
		"uid = 0":   "belongs to the user root",
		"gid = 0":   "belongs to the group root",
		"uid = 470": "belongs to the user first", // who gets it after the command
	} {
		_, err := s.planAll(command, first, `account name = "a" | `+id)
		requireRefusal(t, err, problem)
	}
	for _, id := range []string{"470", "480"} {
		plans, err := s.planAll(first, command, `account name = "a" | uid = `+id)
		require.NoError(t, err)
		require.Equal(t, "an earlier task may free the user ID "+id, plans[2][0].Predicted)
	}
}
