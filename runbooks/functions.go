package runbooks

import (
	"crypto/md5"  //nolint:gosec // for names and checksums that others define
	"crypto/sha1" //nolint:gosec // as above
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/hcl/v2/ext/tryfunc"
	"github.com/pxrun/pxrun/internal/base/budget"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/library"
	ctyyaml "github.com/zclconf/go-cty-yaml"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

// pureFunctions depend on nothing but their arguments. They bear the names that Terraform gave them.
var pureFunctions = map[string]function.Function{
	"abs": stdlib.AbsoluteFunc, "ceil": stdlib.CeilFunc, "floor": stdlib.FloorFunc, "log": stdlib.LogFunc,
	"max": stdlib.MaxFunc, "min": stdlib.MinFunc, "parseint": stdlib.ParseIntFunc, "pow": stdlib.PowFunc,
	"signum": stdlib.SignumFunc, "sum": sumFunc,

	"chomp": stdlib.ChompFunc, "endswith": endsWithFunc, "format": stdlib.FormatFunc, "formatlist": stdlib.FormatListFunc,
	"indent": stdlib.IndentFunc, "join": stdlib.JoinFunc, "lower": stdlib.LowerFunc, "regex": stdlib.RegexFunc,
	"regexall": stdlib.RegexAllFunc, "replace": replaceFunc, "split": stdlib.SplitFunc, "startswith": startsWithFunc,
	"strcontains": strContainsFunc, "strrev": stdlib.ReverseFunc, "substr": stdlib.SubstrFunc, "title": stdlib.TitleFunc,
	"trim": stdlib.TrimFunc, "trimprefix": stdlib.TrimPrefixFunc, "trimspace": stdlib.TrimSpaceFunc,
	"trimsuffix": stdlib.TrimSuffixFunc, "upper": stdlib.UpperFunc,

	"tag": tagFunc,

	"alltrue": allTrueFunc, "anytrue": anyTrueFunc, "chunklist": stdlib.ChunklistFunc, "coalesce": coalesceFunc,
	"coalescelist": stdlib.CoalesceListFunc, "compact": stdlib.CompactFunc, "concat": stdlib.ConcatFunc,
	"contains": stdlib.ContainsFunc, "distinct": stdlib.DistinctFunc, "element": stdlib.ElementFunc,
	"flatten": stdlib.FlattenFunc, "index": indexFunc, "keys": stdlib.KeysFunc, "length": lengthFunc,
	"lookup": lookupFunc, "merge": stdlib.MergeFunc, "one": oneFunc, "range": rangeFunc,
	"reverse": stdlib.ReverseListFunc, "setintersection": stdlib.SetIntersectionFunc, "setproduct": stdlib.SetProductFunc,
	"setsubtract": stdlib.SetSubtractFunc, "setunion": stdlib.SetUnionFunc, "slice": stdlib.SliceFunc,
	"sort": stdlib.SortFunc, "values": stdlib.ValuesFunc, "zipmap": stdlib.ZipmapFunc,

	"can": tryfunc.CanFunc, "try": tryfunc.TryFunc,
	"tobool": stdlib.MakeToFunc(cty.Bool), "tolist": stdlib.MakeToFunc(cty.List(cty.DynamicPseudoType)),
	"tomap": stdlib.MakeToFunc(cty.Map(cty.DynamicPseudoType)), "tonumber": stdlib.MakeToFunc(cty.Number),
	"toset": stdlib.MakeToFunc(cty.Set(cty.DynamicPseudoType)), "tostring": stdlib.MakeToFunc(cty.String),

	"formatdate": stdlib.FormatDateFunc, "timeadd": timeAddFunc,

	"base64decode": base64DecodeFunc, "base64encode": base64EncodeFunc, "csvdecode": csvDecodeFunc,
	"jsondecode": jsonDecodeFunc, "jsonencode": stdlib.JSONEncodeFunc,
	"urlencode": urlEncodeFunc, "yamldecode": yamlDecodeFunc, "yamlencode": ctyyaml.YAMLEncodeFunc,

	"md5": hashFunc(md5.New, hex.EncodeToString), "sha1": hashFunc(sha1.New, hex.EncodeToString),
	"sha256": hashFunc(sha256.New, hex.EncodeToString), "sha512": hashFunc(sha512.New, hex.EncodeToString),
	"base64sha256": hashFunc(sha256.New, base64.StdEncoding.EncodeToString),
	"base64sha512": hashFunc(sha512.New, base64.StdEncoding.EncodeToString),

	"cidrcontains": cidrContainsFunc, "cidrhost": cidrHostFunc, "cidrnetmask": cidrNetmaskFunc,
	"cidrsubnet": cidrSubnetFunc, "cidrsubnets": cidrSubnetsFunc,

	"basename": pathFunc(baseName), "dirname": pathFunc(dirName),
}

// surroundings is what the functions that look outside of the files may see.
type surroundings struct {
	env  map[string]string
	home string
	now  time.Time // zero: no clock
	seen *filesSeen
	// budget bounds the evaluation of templates.
	budget *budget.Budget
	// inputs records arguments and environment variables: see Document.Inputs.
	inputs *filesSeen
	// hidden receives the values that sensitive() marks.
	hidden func(cty.Value)
	// secrets learns what expressions make of secrets; it may be nil.
	secrets *secret.Redactor
	// library limits the functions to its files; nil for the site.
	library *library.Library
	// isPrivate says that the file with the expressions has a private mode: see secret.HasPrivateMode.
	isPrivate bool
}

// in returns all functions for the expressions of a file in a folder, to which relative paths refer.
func (s surroundings) in(dir string) map[string]function.Function {
	all := maps.Clone(pureFunctions)
	files := fileReader{dir: dir, home: s.home, seen: s.seen, library: s.library}
	sums := files // A checksum is not the text of a private file.
	if !s.isPrivate {
		files.secrets = s.secrets
	}
	all["abspath"] = pathFunc(files.absolute)
	all["pathexpand"] = pathFunc(files.expand)
	all["file"] = files.fileFunc()
	all["filebase64"] = files.bytesFunc(base64.StdEncoding.EncodeToString)
	all["filemd5"] = sums.bytesFunc(digestOf(md5.New, hex.EncodeToString))
	all["filesha1"] = sums.bytesFunc(digestOf(sha1.New, hex.EncodeToString))
	all["filesha256"] = sums.bytesFunc(digestOf(sha256.New, hex.EncodeToString))
	all["filesha512"] = sums.bytesFunc(digestOf(sha512.New, hex.EncodeToString))
	all["fileexists"] = files.existsFunc()
	all["fileset"] = files.filesetFunc()
	all["templatefile"] = files.templateFunc(s.budget, func() map[string]function.Function {
		inner := s.in(dir)
		delete(inner, "templatefile") // or a template could include itself without end
		return inner
	})
	all["env"] = envFunc(s.env, s.inputs)
	if s.library != nil {
		all["env"] = libraryEnvFunc(s.library)
	}
	all["sensitive"] = sensitiveFunc(s.hidden)
	all["timestamp"] = timestampFunc(s.now)
	return s.secrets.Watch(all)
}

// FunctionNames lists the functions that expressions can call.
func FunctionNames() []string { return slices.Sorted(maps.Keys(surroundings{}.in(""))) }
