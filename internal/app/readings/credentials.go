package readings

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

const (
	secretName = `(?:[\w.-]*(?:passw(?:or)?d\d*|passphrase|secret|token|credentials?|authorization|psk|apikey|authkey|privkey|privatekey)` +
		`(?:[_-](?:in|value|data|pbkdf2))?|(?:[\w.-]*[_.-])?(?:pass\d?|pwd?|key\d?|pubkey|cookie|ticket|community))`
	quotedOrWord = `(?:\\"[^"]*"|"[^"]*"|'[^']*'|(?:[^\s,"\\]|,,|\\[^"])+)`
)

var secretHints = []string{"pass", "pw", "secret", "token", "cred", "auth", "psk", "key", "cookie", "ticket", "community"}

// credentials are tried on each line that has one of their hints, which saves time. The first group of a pattern is kept.
var credentials = []struct {
	hints   []string
	pattern *lazy.Regexp
}{
	{[]string{`"`}, lazy.Compile(`(?i)("(?:` + secretName + `|notes|notes-template|comments?|description|ifalias|_cmdline)"\s*:\s*")(?:\\.|[^"\\])+`)},
	{secretHints, lazy.Compile(`(?i)((?:^|[^\w.-])` + secretName + `=)` + quotedOrWord)},
	{secretHints, lazy.Compile(`(?i)(\s--?` + secretName + `\s+)` + quotedOrWord)},
	{secretHints, lazy.Compile(`(?i)(\b(?:password|passphrase|secret|token|key|authorization): +)[^"\\]+`)},
	{[]string{"passw"}, lazy.Compile(`(?i)(password\s+=\s*)` + quotedOrWord)},
	{[]string{"description="}, lazy.Compile(`(\bdescription=)(?:"[^"]*"|[^,"]+)`)},
	{[]string{"bearer"}, lazy.Compile(`(?i)(\bbearer )[\w.~+/=-]+`)},
	{[]string{"--notes", "--comment", "--mailto"}, lazy.Compile(`(--(?:notes-template|comment|mailto)[ =])(?:'[^']*'|"[^"]*"|[^\s"])+`)},
	{[]string{"command '"}, lazy.Compile(`(command '[^\s']+ )(?:\\.|[^"\\])*`)}, // as Proxmox VE quotes it in a task's error
	{[]string{"iscsi:", "proxy"}, lazy.Compile(`(?i)(iscsi:|proxy\s*[:=]\s*)[^\s/"]+@`)},
	{[]string{" aaaa"}, lazy.Compile(`^().*\b(?:ssh|ecdsa|sk)-\S+ AAAA.*`)},
	{[]string{"pve", "pbs", "pmg", "pom"}, lazy.Compile(`()\b(?:pve\d*[cbsp]|pbs[cbsp]|pmg[cbsp]|pom)-[0-9a-f]{10}\b`)},
	{[]string{"$"}, lazy.Compile(`()\$(?:[1567y]|2[aby]|gy)\$[\w./$=]+`)},
	{[]string{"="}, lazy.Compile(`()(?:AQ[A-Za-z0-9+/]{36}==|[A-Za-z0-9+/]{43,}={1,2}\B)`)},
	{[]string{"/etc/pve/priv/"}, lazy.Compile(`^()[0-9a-f]{16,}\b`)}, // the digest of a key
}

var (
	// secretSetting is only for configuration files, since lists of packages have names such as passwd.
	secretSetting = lazy.Compile(`(?i)` + linePrefix + `(?:[a-z ]*\b` + secretName + `\s+=\s*|` + secretName + `[:\s]\s*))\S.*`)
	base64Line    = lazy.Compile(`^[A-Za-z0-9+/=]+\r?$`)
	// corosyncToken is a timeout.
	corosyncToken = lazy.Compile(`^\s*token: *\d{1,6}\s*$`)
	address       = lazy.Compile(`:(?://|\\/\\/)[^\s"]+`)
	userInfo      = lazy.Compile(`^(:[\\/]+).*@`)
	query         = lazy.Compile(`\?[^'\\]+`)
	// bareLogin is USER:PASSWORD@HOST without a scheme. Its second group is the password.
	bareLogin = lazy.Compile(`((?:^|[\s="'])[\w.-]+:)([^\s:@/"]+)(@[\w-]+\.)`)
	// pathToken distinguishes a token from plain words such as debian-security.
	pathToken = lazy.Compile(`[A-Z\d]|[a-z]{16}`)
	// urlPath has the path of a URL as its group, without the folders that every repository has.
	urlPath  = lazy.Compile(`://[^\s/]+(/\S*?)(?:/dists/|/pool/|[^/\s]*\.deb\b|[\s"'?]|$)`)
	pathWord = lazy.Compile(`[\w%+=~-]{10,}`)
)

func maskCredentials(line string) string {
	if corosyncToken.MatchString(line) {
		return line
	}
	line = bareLogin.ReplaceAllString(maskURLs(line), "${1}"+masked+"${3}")
	lower := strings.ToLower(line)
	for _, c := range credentials {
		if slices.ContainsFunc(c.hints, func(hint string) bool { return strings.Contains(lower, hint) }) {
			line = c.pattern.ReplaceAllString(line, "${1}"+masked)
		}
	}
	return line
}

func maskURLs(text string) string {
	return address.ReplaceAllStringFunc(text, func(url string) string {
		url = userInfo.ReplaceAllString(url, "${1}"+masked+"@")
		for _, token := range pathTokens(url) {
			url = strings.ReplaceAll(url, token, masked)
		}
		return query.ReplaceAllString(url, "?"+masked)
	})
}

// pathTokens returns the words in the paths of URLs by which a commercial repository may identify its customer.
func pathTokens(text string) (tokens []string) {
	for _, m := range urlPath.FindAllStringSubmatch(text, -1) {
		tokens = append(tokens, pathWord.FindAllString(m[1], -1)...)
	}
	return lists.Filter(tokens, pathToken.MatchString)
}
