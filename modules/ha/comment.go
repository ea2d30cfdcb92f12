package ha

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/schema"
)

// checkComment refuses a comment that the files of HA cannot hold.
func checkComment(comment *string) error {
	const longest = 4096
	switch text := said(comment, ""); {
	case strings.ContainsAny(text, "\r\n"):
		return schema.At("comment", errors.New("the comment must be one line, without a line feed at its end"))
	case utf8.RuneCountInString(ha.CommentArgument(text)) > longest:
		return schema.At("comment", fmt.Errorf("the comment is longer than %d characters", longest))
	}
	return nil
}
