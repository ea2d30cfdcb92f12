package kinds_test

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

const (
	dbPassword    = "Maple-Otter-41"
	publicProblem = "public_secret:pve1:/srv/t/app.conf"
	appConf       = `path = "/srv/t/app.conf"`
	secretLine    = `line = "password = ${secret.db}"`
	madeUpKey     = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEIAbcdefghijklmnopqrstuvwxyz0123456789ABCDEFGH\n-----END PRIVATE KEY-----\n"
)

var advisedMode = regexp.MustCompile(`set (mode = "\d+")`)

func newSecretSite(t *testing.T) *site {
	s := newSiteOf(t, 0, 1)
	s.env = []string{"DB=" + dbPassword}
	s.inventory += `secret "db" { env = "DB" }` + "\n"
	s.write("app.tpl", "${upper(password)}\n")
	s.write("db.txt", dbPassword+"\n")
	s.write("tree/app.conf", madeUpKey)
	return s
}

// resetPublicFile leaves the file /srv/t/app.conf, which every user can read.
func (s *site) resetPublicFile() {
	s.shell(`rm -rf /srv/t; mkdir -p /srv/t; cd /srv/t; echo user=app >app.conf; chmod 755 .; chmod 644 app.conf; ln -s app.conf link
echo only-the-host-knows >private; chmod 600 private`)
}

func (s *site) modeOf(file string) string { return strings.TrimSpace(s.shell("stat -c %a " + file)) }

func taskOnPve1(module, label string, lines ...string) string {
	return taskOf(module, label, append(lines, `hosts = ["pve1"]`)...)
}

func TestASecretIsNotWrittenIntoAPublicFile(t *testing.T) {
	readSecret := taskOnPve1("command", "read", `run = "cat /srv/t/private"`, "read_only = true", "sensitive = true")
	useSecret := taskOnPve1("file", "other", `path = "/srv/t/other"`, "content = secret.db")
	synctest.Test(t, func(t *testing.T) {
		s := newSecretSite(t)
		defer s.close()
		for _, c := range []struct{ earlier, module, args string }{
			{"", "line", appConf + "\n" + secretLine},
			{"", "line", `path = "/srv/t/link"` + "\nmarker = \"m\"\nblock = jsonencode({ p = base64encode(secret.db) })"},
			{"", "line", appConf + "\nmatch = \"user=app\"\nreplace = secret.db"},
			{"", "line", appConf + "\nline = \"typed-in\"\nsensitive = true"},
			{"", "file", appConf + "\ncontent = secret.db\nbackup = true"},
			{"", "file", appConf + "\nremote_source = \"/srv/t/private\""},
			{"", "file", appConf + "\nsource = \"tree/app.conf\""},
			{useSecret, "file", appConf + "\nsource = \"db.txt\""},
			{"", "file", "path = \"/srv/t\"\nstate = \"directory\"\nsource = \"tree\""},
			{"", "template", appConf + "\nsource = \"app.tpl\"\nvars = { password = secret.db }"},
			{readSecret, "file", appConf + "\ncontent = task.read.stdout"},
		} {
			s.resetPublicFile()
			s.declare(c.earlier + taskOnPve1(c.module, "t", c.args))
			out := s.expect(engine.ExitRefused, "apply", "site", "--auto-approve", "-i", s.dir)
			require.Contains(t, out, publicProblem, c.args)
			require.Equal(t, "user=app\n", s.shell("cat /srv/t/app.conf"), c.args)

			s.declare(c.earlier + taskOnPve1(c.module, "t", c.args, advisedMode.FindStringSubmatch(out)[1]))
			s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
			require.NotEqual(t, "user=app\n", s.shell("cat /srv/t/app.conf"), c.args)
			require.Equal(t, "640", s.modeOf("/srv/t/app.conf"), c.args)
			if strings.Contains(c.args, "backup") {
				require.Equal(t, "640", s.modeOf("/srv/t/app.conf.pxrun~"))
			}

			// A secret that is already in a public file is no reason to refuse.
			s.shell("chmod 644 /srv/t/app.conf")
			s.expect(engine.ExitChanges, "plan", "site", "--detailed-exitcode", "-i", s.dir)
			s.declare(c.earlier + taskOnPve1(c.module, "t", c.args))
			s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
		}
	})
}

func TestWhoCanReadASecretFollowsEarlierTasks(t *testing.T) {
	const newFile = `path = "/srv/t/new"` + "\ncreate = true"
	addSecret := taskOnPve1("line", "secret", appConf, secretLine)
	folder := func(mode string) string {
		return taskOnPve1("file", "dir", `path = "/srv/t"`, `state = "directory"`, `mode = "`+mode+`"`)
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSecretSite(t)
		defer s.close()
		for name, c := range map[string]struct {
			before, tasks, flag string
			file, mode          string // no mode means that the plan refuses
		}{
			"no secret":          {tasks: taskOnPve1("line", "l", appConf, `line = "a"`), mode: "644"},
			"a removal":          {tasks: taskOnPve1("line", "l", appConf, secretLine, `match = "^user"`, `ensure = "absent"`), mode: "644"},
			"a public mode":      {tasks: taskOnPve1("line", "l", appConf, secretLine, `mode = "0644"`), mode: "644"},
			"a closing symbol":   {tasks: taskOnPve1("line", "l", appConf, secretLine, `mode = "o-r"`), mode: "640"},
			"an opening symbol":  {tasks: taskOnPve1("file", "f", appConf, "content = secret.db", `mode = "a+r"`), mode: "644"},
			"another symbol":     {tasks: taskOnPve1("file", "f", appConf, "content = secret.db", `mode = "u+x"`)},
			"only a mode is due": {tasks: taskOnPve1("line", "l", appConf, `line = "user=app"`, `mode = "0600"`), mode: "600"},
			"an acceptance":      {tasks: addSecret, flag: "--accept=" + publicProblem, mode: "644"},
			"a group":            {before: "chmod 640 /srv/t/app.conf", tasks: addSecret, mode: "640"},
			"a private folder":   {before: "chmod 750 /srv/t", tasks: addSecret, mode: "644"},
			"a closed folder":    {tasks: folder("0700") + addSecret, mode: "644"},
			"an opened folder":   {before: "chmod 700 /srv/t", tasks: folder("0711") + addSecret},
			"a closed file":      {tasks: taskOnPve1("file", "f", appConf, `mode = "0600"`) + addSecret, mode: "600"},
			"closed by a line":   {tasks: taskOnPve1("line", "l", appConf, `line = "a"`, `mode = "0600"`) + addSecret, mode: "600"},
			"closed by chmod":    {tasks: taskOnPve1("command", "c", `run = "chmod 600 /srv/t/app.conf"`) + addSecret, mode: "600"},
			"created as public":  {tasks: taskOnPve1("line", "a", newFile, `line = "a"`) + taskOnPve1("line", "b", newFile, secretLine)},
			"created as private": {
				tasks: taskOnPve1("line", "a", newFile, "line = secret.db") + taskOnPve1("line", "b", newFile, secretLine),
				file:  "/srv/t/new", mode: "600",
			},
			"a new key":   {tasks: taskOnPve1("file", "f", `path = "/srv/t/d"`, `state = "directory"`, `source = "tree"`), file: "/srv/t/d/app.conf", mode: "600"},
			"in /etc/pve": {before: "echo a >/etc/pve/a", tasks: taskOnPve1("line", "l", `path = "/etc/pve/a"`, secretLine), file: "/etc/pve/a", mode: "640"},
		} {
			s.resetPublicFile()
			s.shell(c.before + "\ntrue")
			s.declare(c.tasks)
			if c.mode == "" {
				require.Contains(t, s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir), "public_secret:pve1:", name)
				continue
			}
			s.expect(0, append([]string{"apply", "site", "--auto-approve", "-i", s.dir}, strings.Fields(c.flag)...)...)
			require.Equal(t, c.mode, s.modeOf(cmp.Or(c.file, "/srv/t/app.conf")), name)
		}

		// The plan cannot know what a command does, so the run refuses.
		s.resetPublicFile()
		s.declare(taskOnPve1("command", "c", `run = "true"`) + addSecret)
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code)
		require.Contains(t, out, publicProblem)
		require.Equal(t, "user=app\n", s.shell("cat /srv/t/app.conf"))
	})
}

func TestAScriptWritesNoSecretIntoAPublicFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSecretSite(t)
		defer s.close()
		const write = `hosts()[1]:write("/srv/t/app.conf", "p=" .. secret("db")%s)`
		s.declare(taskOnPve1("lua", "l", `script = "write.lua"`, "secrets = { db = secret.db }"))
		asTask, asRunbook := []string{"apply", "site"}, []string{"run", filepath.Join(s.dir, "write.lua")}
		for _, command := range [][]string{asTask, asRunbook} {
			run := func(script string) (int, string) {
				s.write("write.lua", script)
				return s.run(append(command, "--auto-approve", "-i", s.dir)...)
			}
			s.resetPublicFile()
			code, out := run(fmt.Sprintf(write, ""))
			require.NotZero(t, code)
			require.Contains(t, out, publicProblem)
			require.Equal(t, "user=app\n", s.shell("cat /srv/t/app.conf"))

			code, out = run(fmt.Sprintf(write, ", {"+advisedMode.FindStringSubmatch(out)[1]+"}"))
			require.Zero(t, code, out)
			require.Equal(t, "640", s.modeOf("/srv/t/app.conf"))

			s.shell("chmod 644 /srv/t/app.conf")
			code, out = run(fmt.Sprintf(write, ""))
			require.Zero(t, code, "the same content exposes nothing new: %s", out)

			code, out = run(`undo.define("restore", function() ` + fmt.Sprintf(write, "") + ` end)
undo.call("restore")
hosts()[1]:write("/srv/t/app.conf", "temporary")
hosts()[1]:run("false")`)
			require.NotZero(t, code)
			require.Equal(t, "p="+dbPassword, s.shell("cat /srv/t/app.conf"), "an undo restores the file: %s", out)
		}
	})
}
