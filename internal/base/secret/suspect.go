package secret

import (
	"slices"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

var (
	camelHump = lazy.Compile(`([a-z0-9])([A-Z])`)
	// secretName matches what holds a secret, and keyName what holds one unless it is a path or a public key.
	secretName = lazy.Compile(`passw(or)?[dt]|passphrase|kennwort|secret|token|credential|^vault_|_vault$|` +
		`(pass|psk|pwd?)\d*$|(^|_)(pass|pw|pwd|psk|pin|salt|pepper|seed|creds?|bearer|cookie|totp|otp|jwt|pat|dsn)\d*(_|$)|` +
		`(^|_)(community|authorization)(_?string)?$`)
	keyName = lazy.Compile(`(key|keys|keyring|auth|hash|licen[cs]e|subscription)\d*(_(data|content|b64|base64|hex))?$|` +
		`web_?hook|(^|_)(hook|ping|push|heartbeat|healthchecks?)_(url|uuid|id)$|(^|_)key_(id|value)$`)
	publicName = lazy.Compile(`(pub|public|authorized|host|gpg|apt|repo)_?keys?$`)
	fileName   = lazy.Compile(`(file|path|dir)$`)
	filePath   = lazy.Compile(`^(~|\.{1,2})?/[\w.@-]+(/[\w.@-]+)*/?$`)
	publicKey  = lazy.Compile(`^(sk-)?(ssh-|ecdsa-)\S+ AAAA|^-----BEGIN (CERTIFICATE|[A-Z ]*PUBLIC KEY)`)

	secretText = lazy.Compile(strings.Join([]string{
		`\$ANSIBLE_VAULT;|PRIVATE KEY( BLOCK)?-----|AGE-SECRET-KEY-|ENC\[AES256_GCM`,
		`://[^/\s:]*:[^/\s]+@`,                       // a password in a URL
		`\$(1|2[abxy]|5|6|y|apr1|argon2id?)\$\S{8,}`, // a password's hash
		`(?i:(passw(or)?[dt]|\bpass|\bpwd|secret|token|(api|auth|access|private|preshared)[_-]?key)\\?["']?\s*[=:]\s*[^\s=:])`,
		`(?i:--(password|token|secret|auth-?key|api-?key) +[^\s-]|\bbearer +[\w.~+/-]{8,}|[?&](key|sig|auth|code)=)`,
		// a password in a short option of a well-known command
		`\bipmitool\b.* -P *\S|\bsshpass +-p *\S|\b(mysql|mariadb)[\w-]* (.* )?-p[^\s-]|\bredis-cli\b.* -a +\S`,
		`\bcurl\b.* (-[a-zA-Z]*u|--user) *[^\s:/]+:[^\s/]|\bsmbclient\b.* -U *\S+%\S`,
		`/api/webhooks/|hooks\.slack\.com/|/hooks/\w{16}|\.webhook\.office\.com/|hc-ping\.com/|/api/push/\w|/bot\d+:`,
		`\b(discord|slack|telegram|tgram|gotify|gotifys|pushover|pover|teams)://|\bteams:/?\?`,
		`\b(gh[pousr]_|github_pat_|glpat-|xox[abprs]-|tskey-|hvs\.|sk-|AKIA)[\w-]{16,}|\beyJ[\w-]{8,}\.eyJ|\b\d{8,10}:AA[\w-]{30}`,
		`@\w+![\w.-]+[=:][[:xdigit:]]{8}-|\b(pve\d+[cbsp]|pbs[cbsp])-(arm-)?[[:xdigit:]]{10}\b|\bAQ[A-D][\w+/]{35}==`, // Proxmox and Ceph
	}, "|"))
	longWord = lazy.Compile(`[A-Za-z0-9+]{20,}`)
)

// InText reports whether a text has a part in a known form of a secret, such as a private key or password=VALUE.
func InText(text string) bool { return secretText.MatchString(text) }

var (
	placeholder = lazy.Compile(`\{\{[^{}]*\bsecrets\.[^{}]*\}\}`)
	// leadsToMark matches from the last character of a form of secretText, if the secret that follows is the mark.
	leadsToMark = lazy.Compile(`^(?:[\\"']*|[/=:][\w/-]*)\x00`)
)

// InTemplate is InText for a text in which {{ secrets.NAME }} may stand where the secret would.
func InTemplate(text string) bool {
	text = placeholder.ReplaceAllString(text, "\x00")
	return slices.ContainsFunc(secretText.FindAllStringIndex(text, -1), func(at []int) bool {
		lead := leadsToMark.FindString(text[at[1]-1:])
		return (lead == "" || LooksRandom(lead)) && !strings.HasSuffix(text[:at[1]], ":\x00@")
	})
}

// ByName reports whether a setting is a secret, judged by its name. text is its value, or "" if that is no string.
func ByName(name, text string) bool {
	name = strings.ToLower(camelHump.ReplaceAllString(name, "${1}_${2}"))
	name = strings.NewReplacer("-", "_", ".", "_", " ", "_").Replace(name)
	isPath := filePath.MatchString(text)
	if secretName.MatchString(name) {
		return !isPath || !fileName.MatchString(name)
	}
	return keyName.MatchString(name) && !isPath && !publicName.MatchString(name) && !publicKey.MatchString(text)
}

// LooksRandom reports whether a text has a long word of digits and letters of both cases, as generated secrets do.
func LooksRandom(text string) bool {
	if publicKey.MatchString(text) || strings.HasPrefix(text, "/dev/") {
		return false
	}
	for _, word := range longWord.FindAllString(text, -1) {
		has := func(class func(rune) bool) bool { return strings.ContainsFunc(word, class) }
		if has(unicode.IsDigit) && has(unicode.IsUpper) && has(unicode.IsLower) {
			return true
		}
	}
	return false
}
