// Package suggest completes the pxrun commands in advice, so that they work as pasted from any folder. Modules and checks
// write bare commands, because only a front end knows the site's paths.
package suggest

import (
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

const (
	// value is one word of a shell, without the punctuation of the sentence around it.
	value = `(?:'[^'\n]*'|"'"|\\'|=\.\.\.|[.,:]*[^\s'".,:;)` + "`" + `])+`
	flag  = ` (?:(-i|--(?:arg|accept|cluster|limit|var-file|var|state-dir|tags|skip-tags|only|from|forget)) ` + value +
		`|(--[a-z-]+)(?:=` + value + `)?)`
	verbs = `apply|plan|status|drift|rehearse|maintenance|exec|release|resume|approve|runs(?: show| follow| cancel)?|schedule [a-z]+`
)

const (
	ownCommands = `pxrun (?:` + verbs + `|completion|demo|docs|doctor|explain|fetch|fmt|gate|help|import|init|inventory|lab|lsp|lua|modules|` +
		`notify|repl|report|run|runbooks|schema|serve|show|snapshot|test|validate|version)\b`
	// programs are the others whose commands pxrun's messages suggest. Add a program here when a message first names it.
	programs = `pve(?:am|ceph|cm|node|sh|sm|sr|subscription|um|version|\dto\d|-firewall)|pmxcfs|proxmox-[a-z-]+|qm|qmrestore|pct|vzdump|` +
		`ha-manager|corosync-[a-z-]+|ceph(?:-volume|-mon)?|crushtool|rbd|rados|zfs|zpool|[lpv][vg]s|(?:lv|vg)(?:change|extend|reduce|remove)|` +
		`apt-[a-z]+|dpkg-(?:query|deb|reconfigure)|(?:system|journal|login|timedate|hostname|smart|sys|boot)ctl|systemd-[a-z]+|update-[a-z-]+|` +
		`chronyc|crontab|ssh(?:-keygen|-copy-id|-add)?|git|ip|bridge vlan|ss|if(?:query|reload)|ping|curl|wget|openssl|gpg|getent|usermod|chage|` +
		`iscsiadm|multipath|findmnt|umount|lsblk|wipefs|sgdisk|swapoff|losetup|exportfs|efibootmgr|dkms|dmesg|uname|timeout \d+|` +
		`cat|cd|chmod|chown|cp|df|du|echo|grep|ln|ls|mkdir|mv|pgrep|ps|rm|rmdir|sed|tail`
	// alsoInProse are programs that sentences name too, with the start of their first argument.
	alsoInProse = `(?:dpkg|sshd|sh|less|diff|stat|mount|kill) [-/]|apt (?:install|remove|purge|autoremove|update|list|[a-z]+-upgrade)`
	quoted      = `(?:'[^']*'|"[^"]*")`
)

// AnyCommand is a regular expression for a shell command in a sentence. The command ends at a backquote, at a remark in parentheses,
// or at punctuation that ends a word outside quotes. So it may include some words that follow the command.
const AnyCommand = "[(\"'`]*(?:sudo (?:-u \\S+ )?)?(?:" + ownCommands + `|` + alsoInProse + `|(?:` + programs + `) (?:` + quoted + `|\.*))` +
	`(?:[ =]` + quoted + `|; (?:` + programs + `) | \.+|\.\.\.|[,.:;]\S| +[^\s(]|[^ ,.:;` + "`" + `])*\S*`

var (
	start      = lazy.Compile(`\bpxrun (` + verbs + `)\b`)
	oneFlag    = lazy.Compile(flag)
	flagList   = lazy.Compile(`^(?:` + flag + `)*`)
	nextWord   = lazy.Compile(`^ [\w/](?:[\w./-]*\w)?`)
	runID      = lazy.Compile(`^ [0-9A-Z]{26}$`)
	notEnglish = lazy.Compile(`[0-9A-Z_./-]|^ (?:rollback|recover)$`)
	adverb     = lazy.Compile(`^ (?:again|first|instead|there)$`)
)

// command is a command as a text has it. operand and flags are empty, or begin with a space.
type command struct{ verb, operand, flags string }

// Complete gives each command in a text those of some flags that it takes and lacks. Each flag begins with a space, and is
// quoted for a shell. It is not for the texts of changes, or for what a program has printed.
func Complete(text, flags string) string {
	if flags == "" {
		return text
	}
	return replaceFlags(text, func(c command) string { return c.flagsWith(flags) })
}

// Restrict keeps the commands in a text from doing more than the user has allowed. Those that work node by node get limit, unless the
// text already says what to do about --limit. An upgrade also gets the NAME=VALUE arguments that it lacks.
func Restrict(text string, limit, upgradeArguments []string) string {
	return replaceFlags(text, func(c command) string {
		nodeByNode := strings.HasPrefix(c.operand, " rolling_") || c.operand == " major_upgrade" || c.operand == " recover"
		if nodeByNode && len(limit) > 0 && !strings.Contains(text, "--limit") {
			c.flags += " --limit " + shellescape.Quote(strings.Join(limit, ","))
		}
		for _, argument := range slices.Backward(upgradeArguments) { // the last value of an argument counts
			name, _, _ := strings.Cut(argument, "=")
			present := strings.Contains(strings.ReplaceAll(c.flags, "'", ""), "--arg "+name+"=")
			if c.operand == " rolling_upgrade" && !present {
				c.flags += " --arg " + shellescape.Quote(argument)
			}
		}
		return c.flags
	})
}

// ReplaceSite replaces the flags that name the site, in the commands of a text that start one of the runbooks.
func ReplaceSite(text string, runbooks []string, from, to string) string {
	return replaceFlags(text, func(c command) string {
		if c.verb == "maintenance" || slices.Contains(runbooks, strings.TrimSpace(c.operand)) {
			return strings.Replace(c.flags, from, to, 1)
		}
		return c.flags
	})
}

func replaceFlags(text string, flagsOf func(command) string) string {
	var out strings.Builder
	for {
		at := start.Compiled().FindStringSubmatchIndex(text)
		if at == nil {
			break
		}
		c := command{verb: text[at[2]:at[3]]}
		out.WriteString(text[:at[1]])
		text = text[at[1]:]
		if c.verb == "runs" && nextWord.MatchString(text) { // "pxrun runs on pve1"
			continue
		}
		c.operand = leadingOperand(text)
		c.flags = flagList.FindString(text[len(c.operand):])
		text = text[len(c.operand)+len(c.flags):]
		out.WriteString(c.operand + flagsOf(c))
	}
	return out.String() + text
}

// leadingOperand is empty if the next word may belong to the sentence. Flags are valid before an operand too.
func leadingOperand(text string) string {
	word := nextWord.FindString(text)
	last := !nextWord.MatchString(text[len(word):])
	if notEnglish.MatchString(word) || (last && !adverb.MatchString(word)) {
		return word
	}
	return ""
}

func (c command) flagsWith(flags string) string {
	present := namesIn(c.flags)
	namesSite := slices.Contains(namesIn(flags), "-i")
	lab, others := "", ""
	for _, one := range oneFlag.FindAllString(flags, -1) {
		switch name := namesIn(one)[0]; {
		case slices.Contains(present, name), slices.Contains(present, "--help"):
		case name != "--lab":
			if c.takes(name) {
				others += one
			}
		case namesSite || !c.findsItsRun():
			lab = one // first, so that a command that is copied in part does not reach the real hosts
		}
	}
	return lab + c.flags + others
}

// findsItsRun reports whether the state folder is enough for the command.
func (c command) findsItsRun() bool {
	return runID.MatchString(c.operand) || c.verb == "approve" || strings.HasPrefix(c.verb, "runs")
}

func (c command) takes(name string) bool {
	present := namesIn(c.flags)
	takesPaths := slices.Contains([]string{"apply", "plan", "status", "drift", "rehearse"}, c.verb)
	namesFile := takesPaths && strings.ContainsAny(c.operand, "./") && !slices.Contains(present, "-i")
	if namesFile || slices.Contains(present, "--out") {
		return false
	}
	switch name {
	case "--cluster":
		return takesPaths
	case "--limit":
		return c.verb == "resume"
	case "--var": // a run has recorded its values
		return c.verb != "resume" && !c.findsItsRun()
	case "--state-dir": // a command that already names the site may be meant for another machine
		return !slices.Contains(present, "-i")
	}
	return true
}

func namesIn(flags string) (names []string) {
	for _, match := range oneFlag.Compiled().FindAllStringSubmatch(flags, -1) {
		names = append(names, match[1]+match[2])
	}
	return names
}
