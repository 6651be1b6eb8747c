package pgbouncer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/internal/config"
)

// setting writes one key of the section that has these fields, as a comment if only PgBouncer has it.
func (im *importer) setting(e entry, section reflect.Type) {
	i := slices.IndexFunc(reflect.VisibleFields(section), func(f reflect.StructField) bool { return f.Tag.Get("key") == e.key })
	if i < 0 {
		im.writeLine("# without effect: %s", quote(e.key))
		im.addWarning(e, "has no effect; "+config.PgBouncerKeyAlternative(e.key))
		return
	}
	value, ok := write(e, reflect.New(section.Field(i).Type).Interface())
	if !ok {
		im.addWarning(e, fmt.Sprintf("%q is not understood", e.value))
	}
	im.writeLine("%s = %s", e.key, value)
}

// write returns a value as TOML has it, for a field of the type that field points to. What is not understood stays as it is, for the
// check of the result to name.
func write(e entry, field any) (value string, ok bool) {
	switch field.(type) {
	case *time.Duration, *config.Optional[time.Duration]:
		n, err := strconv.ParseFloat(e.value, 64)
		unit := time.Second
		if e.key == "tcp_user_timeout" {
			unit = time.Millisecond
		}
		if err != nil {
			return quote(e.value), false
		}
		return quote(time.Duration(n * float64(unit)).String()), true
	case *bool:
		switch strings.ToLower(e.value) {
		case "1", "yes", "on", "true", "t", "y":
			return "true", true
		case "0", "no", "off", "false", "f", "n":
			return "false", true
		}
		return quote(e.value), false
	case *int, *config.Optional[int]:
		n, err := strconv.ParseInt(e.value, 0, 64)
		if err != nil {
			return quote(e.value), false
		}
		return strconv.FormatInt(n, 10), true
	case *[]string:
		var words []string
		for word := range strings.SplitSeq(e.value, ",") {
			if word = strings.TrimSpace(word); word != "" && !slices.Contains(words, quote(word)) {
				words = append(words, quote(word))
			}
		}
		return "[" + strings.Join(words, ", ") + "]", true
	case *fs.FileMode: // octal only behind a 0
		if n, err := strconv.ParseUint(e.value, 0, 32); err == nil {
			return fmt.Sprintf(`"%04o"`, n), true
		}
	case *config.PoolMode, *config.AuthType, *config.SSLMode, *config.HostOrder, *config.Promotion:
		return quote(strings.ToLower(e.value)), true
	}
	return quote(e.value), true
}

// quote writes a TOML string; one of JSON is one.
func quote(s string) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(strings.ToValidUTF8(s, "\ufffd")) // of a string: it cannot fail
	return strings.ReplaceAll(strings.TrimSuffix(b.String(), "\n"), "\x7f", `\u007f`)
}

// zeros are the ends of our ranges, for the keys where 0 means "no limit" or "at once" to PgBouncer.
var zeros = map[string]string{"default_pool_size": "100000", "pool_size": "100000", "server_connect_timeout": "31536000",
	"cancel_ack_timeout": "31536000", "server_login_retry": "0.1"}

// respelled gives a setting the name and value that mean the same here.
func respelled(e entry) entry {
	e.key = cmp.Or(renamedKeys[e.key], e.key)
	switch {
	case e.value == "":
	case e.key == "listen_addr":
		e.value = normalizeListenAddr(e.value)
	case e.value == "0":
		e.value = cmp.Or(zeros[e.key], "0")
	case e.key == "tcp_defer_accept" && strings.Trim(e.value, "0123456789") == "": // old files have seconds
		e.value = "1"
	case strings.HasSuffix(e.key, "_file"), e.key == "unix_socket_dir" && e.value[0] != '@':
		e.value = absolute(e.value)
	}
	return e
}

// absolute resolves a path against the working directory, as PgBouncer does. An empty path names no file, and stays empty.
func absolute(path string) string {
	abs, err := filepath.Abs(path)
	if err != nil || path == "" {
		return path
	}
	return abs
}

// inherits reports whether PgBouncer reads a value of a database or user as "take the global one".
func inherits(e entry) bool {
	if strings.HasSuffix(e.key, "pool_size") || e.key == "reserve_pool" || e.key == "query_wait_timeout" {
		return e.value == "-1"
	}
	limit := strings.HasPrefix(e.key, "max_") || strings.HasSuffix(e.key, "_timeout") || e.key == "server_lifetime"
	return limit && (e.value == "0" || e.value == "-1")
}
