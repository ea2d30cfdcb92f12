package runbooks_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/stretchr/testify/require"
)

func TestWhatOtherRunbooksDeclare(t *testing.T) {
	book := func(body string) string { return "runbook \"r\" {\ncluster = cluster.a\n" + body + "\n}\n" }
	user := func(body string) string { return "task \"user\" \"u\" {\n" + body + "\n}\n" }
	const (
		ben      = "id = \"ben@pve\"\n"
		group    = "task \"user_group\" \"ben\" {}\n"
		groups   = "task \"user_group\" \"g\" {\nfor_each = toset([\"ben\"])\nid = each.key\n}\n"
		command  = "task \"command\" \"c\" {\nrun = \"x\"\nrun_once = true\n}\n"
		argument = "argument \"who\" {\ntype = string\ndescription = \"Who\"\n}\n"
	)
	script, part := book(`script = "s.lua"`), "runbook \"part\" {\ncluster = cluster.a\n"+argument+user("id = arg.who")+"}\n"
	yes, no, maybe := rights.Verdict{Declared: true}, rights.Verdict{}, rights.Verdict{Doubt: "r"}
	for name, c := range map[string]struct {
		site, lua string
		want      rights.Verdict
	}{
		"a task":            {book(user(ben)), "", yes},
		"an item":           {book(user("for_each = toset([\"ben@pve\"])\nid = each.key")), "", yes},
		"switched off":      {book(user(ben + "when = false")), "", maybe},
		"another host":      {book(user(ben + `when = self.name == "x"`)), "", no},
		"an item left out":  {book(user(ben + "for_each = toset([\"a\"])\nwhen = each.key == \"b\"")), "", no},
		"a later condition": {book(command + user(ben+"when = task.c.changed")), "", yes},
		"an unread secret":  {"secret \"p\" { env = \"P\" }\n" + book(user(ben+"password = secret.p")), "", yes},
		"an ID":             {book(group + user(`id = "${task.ben.id}@pve"`)), "", yes},
		"an item's ID":      {book(groups + user(`id = "${task.g.items["ben"].id}@pve"`)), "", yes},
		"after a change":    {book(group + user(ben+"when = task.ben.changed")), "", yes},
		"an output":         {book(command + user("id = task.c.stdout")), "", maybe},
		"later items":       {book(command + user("for_each = jsondecode(task.c.stdout)\nid = each.key")), "", maybe},
		"an argument":       {book(argument + user("id = arg.who")), "", maybe},
		"a used runbook":    {part + book(`task "part" "p" { who = "ben@pve" }`), "", yes},
		"used for another":  {part + book(`task "part" "p" { who = "ann@pve" }`), "", no},
		"another cluster":   {"runbook \"r\" {\ncluster = cluster.b\n" + user(ben) + "}", "", no},
		"several clusters":  {"runbook \"r\" {\nclusters = [\"b\", \"a\"]\n" + user(ben) + "}", "", yes},
		"a script":          {script, `task("user", {id = "ben@pve"})`, yes},
		"of another user":   {script, `task("user", {id = "ann@pve"})`, no},
		"a computed value":  {script, `local n = "x" task("user", {id = n .. "@pve"})`, maybe},
		"a computed key":    {script, `local k = "id" task("user", {[k] = "ben@pve"})`, maybe},
		"task as a value":   {script, `local t = task t("user", {id = "ben@pve"})`, maybe},
		"a called runbook":  {part + script, `task("part", {who = "ben@pve"})`, maybe},
	} {
		t.Run(name, func(t *testing.T) {
			doc, diags := loadWithScript(t, c.site, c.lua)
			require.False(t, diags.HasErrors(), diags)
			require.Equal(t, c.want, doc.Tasks()([]string{"a1"}, "user").Judge(rights.With{"id": "ben@pve"}))
		})
	}
}
