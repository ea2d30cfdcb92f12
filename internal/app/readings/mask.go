package readings

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// masked is one word without punctuation, so that a masked line still parses.
const masked = "MASKED"

// linePrefix is what a read may print before a line of a file: the file's name, or a label.
const linePrefix = `^((?:\S*/[^\s:]+:|(?:conf|broken|sshd|checked|failed) |\|)?\s*`

var (
	comment     = lazy.Compile(`(^\|?|[\s:])#.*`)
	cephComment = lazy.Compile(`;.*`)
	// label is a comment by which a read separates answers, with an optional exit status. Its word is in the command.
	label = lazy.Compile(`^#([a-z_-]*\d{0,3})( \d{1,3})?$`)
	// heading is a comment by which a read or GRUB separates files.
	heading = lazy.Compile(`^\|?(# ?/(etc|var|run|proc|sys)/\S+|### (BEGIN|END) \S+ ###|# GRUB Environment Block|#+)$`)
	// freeText is a setting whose whole value is written by a person.
	freeText = lazy.Compile(linePrefix + `(?:comments?|description|notes|notes-template|alias|consent-text|mailto|email_from|` +
		`args|env|entrypoint|ciuser|sshkeys|exec_\w+|ovs_extra|lxc\.(?:environment|init|seccomp\.notify)[\w.]*)(?:\s*[:=]\s*|\s+))\S.*`)
	smbios     = lazy.Compile(`\b(serial|sku|family|manufacturer|product|version)=[^,]*`)
	guestHook  = lazy.Compile(linePrefix + `lxc\.(?:hook|net\.\d+\.script)\.[\w-]+\s*[:=]\s*\S+) .*`)
	shellLine  = lazy.Compile(`^(hook \S+ |(?:[a-z]+ )?\s*(?:up|down)\s|.*?(?:pre-|post-)(?:up|down)\s)(.*)`)
	process    = lazy.Compile(`^(\s*\d+ )(.*)`)
	failedUnit = lazy.Compile(`^(.*\.[a-z]+ +\S+ +failed +\S+ +).*`)
	poolLine   = lazy.Compile(`^(pool:[^:]*:)[^:]+`)
	userLine   = lazy.Compile(`^(user|token|group|role|acl):.*`)
	shellWord  = lazy.Compile(`[^\s;&|]+`)
	// harmlessWord is what the checks look for in a command line.
	harmlessWord = lazy.Compile(`^((/usr)?/s?bin/)?(ip|addr|address|route|link|add|del|set|dev|via|up|(pre|post)-up|systemctl|service|` +
		`start|restart|reload|is-active|--no-block|--quiet|(/etc/init\.d/|/usr/lib/frr/)?frr(\.service|init\.sh)?|perl|pvecm|create|` +
		`apt|apt-get|aptitude|dpkg|unattended-upgr(ade)?(-shutdown)?|install|update|((dist|full)-)?upgrade|list|-[a-zA-Z]|--audit|--verify|` +
		`--print-[a-z]+|--wait-for-signal|(vmbr|bond|eth|eno)\d+|(\d+\.){3}\d+(/\d+)?|\[(pass|fail)\])$`)
)

func maskAnswer(q Question, a Answer, secrets *secret.Redactor) Answer {
	a.Output = splitLines(Mask(q, strings.Join(a.Output, "\n"), secrets))
	a.Stderr = splitLines(Mask(q, strings.Join(a.Stderr, "\n"), secrets))
	a.Host = secrets.Redact(a.Host)
	a.Error = Mask(Question{}, a.Error, secrets)
	return a
}

// Mask removes from the answer to a question the known secrets, all that looks like a credential, and free text.
func Mask(q Question, text string, secrets *secret.Redactor) string {
	return strings.Join(maskLines(q, splitLines(secrets.Redact(text))), "\n")
}

// maskLines returns a masked copy of each line.
func maskLines(q Question, lines []string) []string {
	lines = slices.Clone(lines)
	rules := rulesFor(q)
	inCertificate, continued := false, false
	for i, line := range lines {
		inCertificate = line == "-----BEGIN CERTIFICATE-----" || (inCertificate && base64Line.MatchString(line))
		if inCertificate { // every client of the web interface gets it, and a check reads its dates
			continue
		}
		if continued {
			lines[i] = maskWords(line)
		}
		for _, rule := range rules {
			lines[i] = rule(lines[i])
		}
		continued = strings.HasSuffix(line, `\`) && lines[i] != line
	}
	return lines
}

// rulesFor selects the rules by the files and programs that a command names.
func rulesFor(q Question) (rules []func(line string) string) {
	for _, source := range []struct {
		mention string
		rule    func(string) string
	}{
		{"/etc/", func(line string) string { return maskSetting(line, q.Command) }},
		{"/etc/network", func(line string) string { return maskCommandLine(shellLine, line) }},
		{"ifquery", func(line string) string { return maskCommandLine(shellLine, line) }},
		{"cat /etc/pve/ceph.conf", func(line string) string { return cephComment.ReplaceAllString(line, "; "+masked) }},
		{"cat /etc/pve/ceph.conf", cephSettings.maskOthers},
		{"cat /etc/pve/storage.cfg", storageSettings.maskOthers},
		{"cat /etc/pve/jobs.cfg", jobSettings.maskOthers},
		{"cat /etc/pve/vzdump.cron", maskCronLine},
		{"cat /etc/pve/datacenter.cfg", datacenterSettings.maskOthers},
		{"/etc/network", interfaceSettings.maskOthers},
		{"grub", maskKernelParameters},
		{"user.cfg", maskUsers},
		{"list-units", func(line string) string { return failedUnit.ReplaceAllString(line, "${1}"+masked) }},
		{"comm,args", func(line string) string { return maskCommandLine(process, line) }},
		{"pgrep -af", func(line string) string { return maskCommandLine(process, line) }},
	} {
		if strings.Contains(q.Command, source.mention) {
			rules = append(rules, source.rule)
		}
	}
	return append(rules, maskCredentials)
}

// maskSetting removes the free text from a line of a configuration file. The notes of guests and of the datacenter are comments.
func maskSetting(line, command string) string {
	word := label.FindStringSubmatch(line)
	if heading.MatchString(line) || (word != nil && strings.Contains(command, word[1])) {
		return line
	}
	if !strings.Contains(line, `":`) || !strings.ContainsAny(strings.TrimSpace(line)[:1], `{["`) { // JSON has no comments
		line = comment.ReplaceAllString(line, "${1}# "+masked)
	}
	if strings.Contains(line, "smbios1") {
		line = smbios.ReplaceAllString(line, "${1}="+masked)
	}
	if !corosyncToken.MatchString(line) {
		line = secretSetting.ReplaceAllString(line, "${1}"+masked)
	}
	line = guestHook.ReplaceAllString(line, "${1} "+masked)
	return freeText.ReplaceAllString(line, "${1}"+masked)
}

// maskUsers keeps only the members of pools. The lines of users have personal data and keys for two-factor authentication.
func maskUsers(line string) string {
	return poolLine.ReplaceAllString(userLine.ReplaceAllString(line, "${1}:"+masked), "${1}"+masked)
}

// maskCommandLine masks the command that is the second group of a pattern. Any argument may be a password.
func maskCommandLine(pattern *lazy.Regexp, line string) string {
	m := pattern.FindStringSubmatch(line)
	if m == nil {
		return line
	}
	return m[1] + maskWords(m[2])
}

func maskWords(command string) string {
	return shellWord.ReplaceAllStringFunc(command, func(word string) string {
		if harmlessWord.MatchString(word) || word == "conf" || word == "#" {
			return word
		}
		return masked
	})
}
