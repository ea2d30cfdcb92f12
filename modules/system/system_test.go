package system_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/system"
	"github.com/stretchr/testify/require"
)

func get(t *testing.T, name string) module.Module {
	t.Helper()
	m, ok := module.NewRegistry(system.All()...).Get(name)
	require.True(t, ok)
	return m
}

// local is a target on this machine's own shell.
func local(t *testing.T) (*testkit.Target, *testkit.Local) {
	t.Helper()
	l := testkit.NewLocal(t)
	return testkit.NewTarget(t, "pve1", l), l
}

func asJSON(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	require.NoError(t, err)
	return string(text)
}

// requireRefusal wants a refusal that says the text.
func requireRefusal(t *testing.T, err error, text string) {
	t.Helper()
	var r *module.Refusal
	require.ErrorAs(t, err, &r)
	require.Contains(t, r.Error(), text)
}

func TestArgumentsThatMakeNoSenseAreRefused(t *testing.T) {
	for _, tt := range []struct{ module, args, problem string }{
		{"command", ``, `set either run or argv.`},
		{"command", `run = "x"` + "\n" + `argv = ["x"]`, `set either run or argv.`},
		{"command", `run = "x"` + "\n" + `dir = "tmp"`, `dir: must be an absolute path.`},
		{"command", `run = "x"` + "\n" + `creates = "tmp"`, `creates: must be an absolute path.`},
		{"command", `run = "x"` + "\n" + `read_only = true` + "\n" + `unless = "y"`, `read_only: a read_only command cannot have the arguments "detach", "creates", "removes", "unless" or "only_if".`},
		{"command", `argv = [""]`, `argv[0]: the program name is empty.`},
		{"command", `run = secret.x`, `run: run contains a secret`},
		{"command", `argv = ["login", secret.x]`, `argv[1]: argv[1] contains a secret`},
		{"script", ``, `set either source or content.`},
		{"script", `content = "x"` + "\n" + `interpreter = []`, `interpreter: interpreter must have at least 1 element, but has none.`},
		{"file", `path = "x"`, `path: must be an absolute path.`},
		{"file", `path = "/"`, `path: must not be /, and must not contain double slashes or`},
		{"file", `path = "/etc/../x"`, `path: must not be /, and must not contain double slashes or`},
		{"file", `path = "/x"` + "\n" + `content = "a"` + "\n" + `source = "b"`, `source: set either content or source.`},
		{"file", `path = "/x"` + "\n" + `content = "a"` + "\n" + `state = "directory"`, `state: only a file can have content`},
		{"file", `path = "/x"` + "\n" + `state = "link"`, `target: this argument is required with`},
		{"file", `path = "/x"` + "\n" + `mode = 644`, `mode: mode must be a file mode, not a number. Write the mode in quotes: "0644".`},
		{"file", `path = "/x"` + "\n" + `owner = "a b"`, `owner: "a b" is not a valid user or group name.`},
		{"file", `path = "/etc/pve/x"` + "\n" + `mode = "0644"`, `path: /etc/pve sets modes and owners itself`},
		{"line", `path = "/x"`, `line: set either the argument "line"`},
		{"line", "path = \"/x\"\nline = \"a\\n\"", `line: must be one line`},
		{"line", "path = \"/x\"\nline = \"a\"\nmatch = \"(\"", `match: error parsing regexp`},
		{"line", "path = \"/x\"\nblock = \"a\"", `marker: a block needs a one-line name`},
		{"line", "path = \"/x\"\nline = \"a\"\nvalidate = \"true\"", `validate: must contain %s`},
		{"sysctl", `values = { "-p" = "1" }`, `"-p" must be a name like vm.swappiness`},
		{"account", "name = \"ann\"\nssh_keys = [\"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEB\"]", `ssh_keys[0]: must be one public key`},
		{"account", "name = \"ann\"\npassword_hash = secret.x", `password_hash: must be a secret that contains a hash`},
		{"account", "name = \"ann\"\npassword_hash = \"$6$salt$0123456789012345678901\"", `password_hash: must be a secret`},
		{"package", "names = [\"jq\"]\npurge = true", `purge: requires state = "absent"`},
		{"mount", `path = "/boot/efi"`, `path: the host needs this directory`},
		{"mount", "path = \"/x\"\noptions = [\"password=x\"]", `options[0]: every user can read /etc/fstab`},
		{"syslog", `server = "log:514"`, `server: specify an address or a name`},
		{"package", `names = []`, `names: names must have at least 1 element, but has none`},
		{"package", `names = ["Curl"]`, `names[0]: "Curl" is not a valid Debian package name.`},
		{"package", `names = ["-y"]`, `names[0]: "-y" is not a valid Debian package name.`},
		{"package", `names = ["a1", "a1"]`, `names[1]: "a1" is listed twice.`},
		{"service", `name = "x"`, `set at least one of the arguments "state", "enabled" and "masked".`},
		{"service", "name = \"x\"\nenabled = true\nmasked = true", `a masked unit cannot be started`},
		{"file", "path = \"/x\"\ncontent = \"\"\nvalidate = \"true\"", `must contain %s`},
		{"service", `name = "--now"` + "\n" + `state = "started"`, `name: "--now" is not a valid unit name.`},
		{"service", `name = "x"` + "\n" + `state = "strated"`, `Did you mean "started"?`},
		{"wait_for", ``, `set at least one of the arguments "port", "path", "service" and "command".`},
		{"wait_for", `port = 70000`, `port: port must be between 1 and 65535, but is 70000`},
		{"wait_for", `port = 1` + "\n" + `address = "-x"`, `address: must be an address or a name.`},
		{"assert", `that = []`, `that: that must have at least 1 element, but has none`},
		{"assert", `that = ["yes"]`, `that[0]: that[0] must be a bool, not a string. Write true or false, without quotes.`},
		{"pause", ``, `set either duration or prompt.`},
		{"pause", `duration = "1m"` + "\n" + `prompt = "x"`, `set either duration or prompt.`},
	} {
		t.Run(tt.module+" "+tt.args, func(t *testing.T) {
			_, problems := testkit.TryArgs(t, get(t, tt.module), tt.args)
			require.Contains(t, strings.Join(problems, "\n"), tt.problem)
		})
	}
}
