package system

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/claim"
)

var (
	// replaceToken matches what is not literal in a replacement, either for the user or for package regexp.
	replaceToken = lazy.Compile(`\$|\\(?:g<\w+>|\d\d?|[A-Za-z\\])`)
	// namesReturn matches an expression or replacement that deals with carriage returns itself.
	namesReturn  = lazy.Compile(`\r|(?:^|[^\\])(?:\\\\)*\\(?:r|x0[dD])`)
	firstSection = lazy.Compile(`(?m)^\n*\[`)
	literals     = map[string]string{"$": "$$", `\\`: `\`, `\n`: "\n", `\r`: "\r", `\t`: "\t"}
)

// expansion translates a replacement into a template of package regexp. It is not valid with an unknown group or escape.
func expansion(re *regexp.Regexp, replacement string) (template string, valid bool) {
	valid = true
	template = replaceToken.ReplaceAllStringFunc(replacement, func(token string) string {
		if literal, found := literals[token]; found {
			return literal
		}
		group, bracketed := strings.CutPrefix(strings.TrimSuffix(token[1:], ">"), "g<")
		n, err := strconv.Atoi(group)
		if err != nil && bracketed {
			n = re.SubexpIndex(group)
		}
		if n < 0 || n > re.NumSubexp() || (n == 0 && !bracketed) {
			valid = false
		}
		return "${" + strconv.Itoa(n) + "}"
	})
	return template, valid
}

func (a lineArgs) validateReplace(errs *problems) {
	errs.add(a.Match == "", "match", "the argument \"replace\" needs a regular expression in \"match\"")
	hasText := a.Line.Given() || a.Block.Given() || a.Marker != ""
	errs.add(hasText || a.Before+a.After != "" || a.Create || a.Ensure == "absent", "replace",
		"cannot be combined with \"line\", \"block\", \"marker\", \"insert_before\", \"insert_after\", \"create\" or \"ensure\"")
	if re, err := regexp.Compile(a.Match); err == nil {
		_, valid := expansion(re, a.Replace.Reveal())
		errs.add(!valid, "replace", fmt.Sprintf(
			`contains an unknown group or escape (capture groups in "match": %d). Use \1, \g<1>, \g<name>, \n, \r, \t or \\`, re.NumSubexp()))
	}
}

// replaceAll replaces every match in a text. It leaves a guest's snapshots and pending changes alone.
func (a lineArgs) replaceAll(text string, replace func(re *regexp.Regexp, text, template string) string) string {
	re := regexp.MustCompile("(?m)" + a.Match)
	template, _ := expansion(re, a.Replace.Reveal())
	if at := firstSection.Compiled().FindStringIndex(text); at != nil && guestConfig.MatchString(a.Path) {
		return replace(re, text[:at[0]], template) + text[at[0]:]
	}
	if lineEnd(text) == "\n" || namesReturn.MatchString(a.Match+" "+a.Replace.Reveal()) {
		return replace(re, text, template)
	}
	text = replace(re, strings.ReplaceAll(text, "\r\n", "\n"), template)
	return strings.ReplaceAll(text, "\n", "\r\n")
}

// replaceUnlessInserted is ReplaceAllString, but skips a match where it would only insert a text next to the same text.
func replaceUnlessInserted(re *regexp.Regexp, text, template string) string {
	var out strings.Builder
	done := 0
	for _, at := range re.FindAllStringSubmatchIndex(text, -1) {
		old, replaced := text[at[0]:at[1]], string(re.ExpandString(nil, template, text, at))
		same := 0
		for same < min(len(old), len(replaced)) && old[same] == replaced[same] {
			same++
		}
		inserted, onlyInserts := strings.CutSuffix(replaced[same:], old[same:])
		before, after := text[:at[0]+same], text[at[0]+same:]
		if onlyInserts && (strings.HasSuffix(before, inserted) || strings.HasPrefix(after, inserted)) {
			continue
		}
		out.WriteString(text[done:at[0]] + replaced)
		done = at[1]
	}
	return out.String() + text[done:]
}

// replaced is the new text, and whether a second replacement would keep it. A task with a condition may insert text
// that its expression matches again. Even then, neither a resume nor another node that shares the file may insert it twice.
func (a lineArgs) replaced(text string, conditional bool) (once string, stable bool) {
	once = a.replaceAll(text, (*regexp.Regexp).ReplaceAllString)
	stable = len(once) > compareLimit || a.replaceAll(once, (*regexp.Regexp).ReplaceAllString) == once // settled reports the size
	if stable || !conditional {
		return once, stable
	}
	once = a.replaceAll(text, replaceUnlessInserted)
	return once, a.replaceAll(once, replaceUnlessInserted) == once
}

// replacement is the edit of a task with replace.
func (a lineArgs) replacement(host string, conditional bool) edit {
	e := edit{path: a.Path, summary: "replace text in " + a.Path, secret: a.Replace.Sensitive(), validate: placeholder.Replace(a.Validator)}
	e.change = func(text string) (string, error) {
		if once, stable := a.replaced(text, conditional); stable {
			return once, nil
		}
		return "", textRefusal{&module.Refusal{
			Host: host, Gate: e.summary, Saw: "the regular expression also matches the new text, so the next run would change the file again",
			Fix: "narrow the regular expression, for example with ^ and $. To insert text at one place of each match, " +
				"give the task a \"when\" condition that checks whether the text is missing",
		}}
	}
	return e
}

// claimReplacement contradicts a content, line or block that the task would edit.
func (a lineArgs) claimReplacement(o claim.Object, conditional bool) {
	const part = "a replacement"
	o.Hidden = true
	o.Part("content", part, a.Match+"\n"+a.Replace.Reveal(), func(by claim.Claim) bool {
		edited, _ := a.replaced(by.Value, conditional)
		return by.Part != part && by.Value != "" && edited != by.Value
	})
}

// withhold takes the lines of a private file out of a change. After a replacement, the new lines hold old text too.
func (a lineArgs) withhold(ctx context.Context, t module.Target, c *module.Change, file string) error {
	if !a.Replace.Given() {
		return withholdLines(ctx, t, c, file, a.Line.Reveal())
	}
	old, err := readOld(ctx, t, file, false)
	for _, side := range []*any{&c.Before, &c.After} {
		lines, _ := secret.Shown(*side).(string)
		if shown := old.without(lines, a.Replace.Reveal()); shown != lines && lines != secret.Masked {
			*side = secret.ShowAs(*side, shown)
		}
	}
	return err
}
