package secret

import (
	"encoding/json"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// setting captures the value in a line of an environment, INI or YAML file.
var setting = lazy.Compile(`^(?:export |- )?[\w.-]+(?: *= *|: +)(.+)$`)

// addFields learns the text values of a secret document, because a program that rejects one of them prints only that one.
// They are masked as derived values are: a document also has harmless settings.
func (r *Redactor) addFields(text string) {
	if r.addJSONFields(text) {
		return
	}
	eachLine(text, func(line string) {
		for _, m := range setting.FindAllStringSubmatch(line, 1) {
			r.addDerived(strings.Trim(m[1], `"'`))
		}
	})
}

// addJSONFields is addFields for JSON. It reports whether the text is an object or an array.
func (r *Redactor) addJSONFields(text string) bool {
	var document any
	text = strings.TrimSpace(text)
	if strings.IndexAny(text, "{[") != 0 || json.Unmarshal([]byte(text), &document) != nil {
		return false
	}
	r.addJSONValue(document)
	return true
}

func (r *Redactor) addJSONValue(value any) {
	switch value := value.(type) {
	case string:
		eachLine(value, r.addDerived)
		r.addJSONFields(value) // secret stores wrap a document in another one
	case []any:
		for _, item := range value {
			r.addJSONValue(item)
		}
	case map[string]any:
		for _, field := range value {
			r.addJSONValue(field)
		}
	}
}
