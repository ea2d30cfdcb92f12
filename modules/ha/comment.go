package ha

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// checkComment refuses a comment that the files of HA cannot hold.
func checkComment(t module.Target, comment *string) error {
	const longest = 4096
	r := &module.Refusal{Gate: "HA settings of " + t.Task(), Want: "a comment that Proxmox VE can store"}
	switch text := said(comment, ""); {
	case strings.ContainsAny(text, "\r\n"):
		r.Saw, r.Fix = "the comment must be one line", "remove all line breaks from the comment, including a trailing one"
	case utf8.RuneCountInString(ha.CommentArgument(text)) > longest:
		r.Saw, r.Fix = fmt.Sprintf("the comment is longer than %d characters", longest), "shorten the comment"
	default:
		return nil
	}
	return module.Refusals{r}
}
