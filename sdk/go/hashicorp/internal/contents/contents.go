// Package contents turns the states and responses of a state machine into texts that can be compared.
package contents

import (
	"encoding"
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// State returns one line that is equal for values with equal contents. encoding/json would leave out unexported
// fields, and fmt would print addresses. isWhole is false if the value has an unsafe.Pointer, which cannot be followed.
//
// The line leaves out what the decoder of a correct Restore may change: nil becomes empty, an error keeps only its text,
// and in an any, an int becomes a float64, a []string a []any, or a pointer a value. A time is an instant,
// without its zone. For a type with an Equal or Cmp method, see [canonicalText].
func State(value any) (text string, isWhole bool) {
	r := renderer{isWhole: true}
	text = r.boxed(value)
	return text, r.isWhole
}

// Response is like [State], but shows all dynamic types, and tells nil from empty, as the caller of Apply can. It leaves
// out unsafe pointers, since the library allows any response.
func Response(value any) string { return (&renderer{isExact: true}).boxed(value) }

type renderer struct {
	path    []reference // from the root to the current value
	isExact bool        // for a response
	isWhole bool
}

// reference is a pointer, a map or a slice. A struct has the address of its first field.
type reference struct {
	address uintptr
	kind    reflect.Type
	length  int
}

func (r *renderer) boxed(value any) string { return r.value(reflect.ValueOf(&value).Elem()) }

func (r *renderer) value(value reflect.Value) string {
	kind := value.Kind()
	if (kind == reflect.Pointer || kind == reflect.Interface) && value.IsNil() {
		return "nil"
	} else if kind == reflect.Interface {
		return r.dynamic(value)
	}
	if kind == reflect.Pointer || kind == reflect.Map || kind == reflect.Slice && value.Len() > 0 {
		here := reference{address: value.Pointer(), kind: value.Type()}
		if kind == reflect.Slice {
			here.length = value.Len()
		}
		if slices.Contains(r.path, here) {
			return "cycle"
		}
		r.path = append(r.path, here)
		defer func() { r.path = r.path[:len(r.path)-1] }()
	}
	if err, ok := value.Interface().(error); ok {
		if text, ok := try(func() string { return err.Error() }); ok {
			return "error(" + strings.Join(append([]string{strconv.Quote(text)}, r.details(err)...), ", ") + ")"
		}
	}
	return r.contents(value)
}

// try calls a method of a value. It reports false for a panic, since the method may be that of an embedded nil.
func try[T any](call func() T) (result T, ok bool) {
	defer func() { _ = recover() }()
	return call(), true
}

// dynamic returns the value in an interface, with its type if that counts.
func (r *renderer) dynamic(box reflect.Value) string {
	text, kind := r.value(box.Elem()), box.Elem().Type()
	switch box.Interface().(type) {
	case bool, int, string: // their literals show their types
		return text
	case error:
		if !r.isExact && strings.HasPrefix(text, "error(") {
			return text
		}
	case time.Time, *time.Time:
		if !r.isExact {
			return text
		}
	}
	if !r.isExact {
		if kind.Kind() == reflect.Pointer {
			kind = kind.Elem()
		}
		// A decoder cannot choose a named struct or a type with methods by itself, so the program has chosen it.
		if text == "nil" || kind.Name() == "" || kind.Kind() != reflect.Struct && box.NumMethod() == 0 {
			return text
		}
	}
	if text == "" {
		return ""
	}
	return typeName(kind) + "(" + text + ")"
}

// typeName has the whole import path, since two packages may have the same name.
func typeName(kind reflect.Type) string {
	if kind.PkgPath() != "" {
		return kind.PkgPath() + "." + kind.Name()
	} else if kind.Kind() == reflect.Pointer {
		return "*" + typeName(kind.Elem())
	}
	return strings.ReplaceAll(kind.String(), "interface {}", "any")
}

var stackField = regexp.MustCompile("Stack|Trace|Frames|Callers")

// details returns what errors.Is and errors.As reveal of an error in a response: its exported fields or its value, and
// the errors that it wraps. A stack trace is left out, since it depends on the caller of Apply.
func (r *renderer) details(err error) (parts []string) {
	if !r.isExact {
		return nil
	}
	if value := reflect.Indirect(reflect.ValueOf(err)); value.Kind() != reflect.Struct {
		parts = append(parts, r.contents(value))
	} else {
		for _, field := range reflect.VisibleFields(value.Type()) {
			item, missing := value.FieldByIndexErr(field.Index)
			if missing == nil && item.CanInterface() && !stackField.MatchString(field.Name) {
				parts = append(parts, field.Name+": "+r.value(item))
			}
		}
	}
	switch wrapper := err.(type) {
	case interface{ Unwrap() error }:
		wrapped, _ := try(func() error { return wrapper.Unwrap() })
		parts = append(parts, r.boxed(wrapped))
	case interface{ Unwrap() []error }:
		wrapped, _ := try(func() []error { return wrapper.Unwrap() })
		parts = append(parts, r.value(reflect.ValueOf(wrapped)))
	}
	return parts
}

func (r *renderer) contents(value reflect.Value) string {
	kind := value.Kind()
	// The digits of a zero in package big are nil or empty, and no caller can tell.
	if r.isExact && (kind == reflect.Map || kind == reflect.Slice) && value.IsNil() && value.Type().PkgPath() != "math/big" {
		return "nil"
	}
	if text, _ := try(func() string { return canonicalText(value) }); text != "" {
		return text
	}
	var parts []string
	switch kind {
	case reflect.Pointer:
		text := r.value(value.Elem())
		if r.isExact && text == "nil" {
			return "&nil"
		}
		return text
	case reflect.String:
		return strconv.Quote(value.String())
	case reflect.Struct:
		return r.structure(value)
	case reflect.Map:
		for key, item := range value.Seq2() {
			parts = append(parts, r.value(key)+": "+r.value(item))
		}
		slices.Sort(parts)
		return "{" + strings.Join(parts, ", ") + "}"
	case reflect.Slice, reflect.Array:
		if kind == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8 {
			return strconv.Quote(string(value.Bytes()))
		}
		for i := range value.Len() {
			parts = append(parts, r.value(value.Index(i)))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case reflect.Chan, reflect.Func:
		return kind.String()
	case reflect.UnsafePointer:
		r.isWhole = false
		return kind.String()
	}
	if value.CanInt() || value.CanUint() {
		return fmt.Sprintf("%d", value.Interface()) // %v would call a String method, which may round
	}
	return fmt.Sprintf("%#v", value.Interface())
}

type textual interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}

// canonicalText returns one text for all forms of a value, such as a net.IP of 4 or 16 bytes, or "" if it knows none.
// The result of MarshalText counts only if it decodes to an equal value, by the type's own Equal or Cmp.
func canonicalText(value reflect.Value) string {
	kind := value.Type()
	if kind.PkgPath() == "" || !reflect.PointerTo(kind).Implements(reflect.TypeFor[textual]()) {
		return ""
	}
	original, decoded := addressable(value).Addr(), reflect.New(kind)
	switch known := original.Interface().(type) {
	case *time.Time: // a correct snapshot may keep only the instant, as a Unix time or a protobuf Timestamp does
		return known.UTC().Format(time.RFC3339Nano)
	case *big.Float: // its decimal text depends on its precision
		return known.Text('x', -1)
	}
	compare, equal := original.MethodByName("Equal"), any(true)
	if !compare.IsValid() {
		compare, equal = original.MethodByName("Cmp"), 0
	}
	if !compare.IsValid() || compare.Type().NumIn() != 1 || compare.Type().NumOut() != 1 {
		return ""
	}
	other := decoded
	if compare.Type().In(0) == kind {
		other = decoded.Elem()
	} else if compare.Type().In(0) != decoded.Type() { // the method of an embedded field ignores the other fields
		return ""
	}
	text, err := original.Interface().(textual).MarshalText()
	if err != nil || decoded.Interface().(textual).UnmarshalText(text) != nil {
		return ""
	} else if compare.Call([]reflect.Value{other})[0].Interface() != equal {
		return ""
	}
	return fmt.Sprintf("text(%q)", text)
}

func addressable(value reflect.Value) reflect.Value {
	if value.CanAddr() {
		return value
	}
	copied := reflect.New(value.Type()).Elem()
	copied.Set(value)
	return copied
}

// structure returns "" for a lock or a cache.
func (r *renderer) structure(value reflect.Value) string {
	value = addressable(value)
	switch known := value.Addr().Interface().(type) {
	case *sync.Mutex, *sync.RWMutex, *sync.Cond, *sync.WaitGroup, *sync.Once, *sync.Pool:
		return ""
	case *sync.Map:
		items := map[any]any{}
		known.Range(func(key, item any) bool { items[key] = item; return true })
		return r.value(reflect.ValueOf(items))
	case *atomic.Value:
		return r.boxed(known.Load())
	}
	kind := value.Type()
	if kind.PkgPath() == "sync/atomic" && strings.HasPrefix(kind.Name(), "Pointer[") {
		target := kind.Field(0).Type.Elem().Elem() // its first field is a [0]*T; the linker may have dropped Load
		return r.value(reflect.NewAt(target, value.FieldByName("v").UnsafePointer()))
	}
	var parts []string
	for i := range value.NumField() {
		field, name := value.Field(i), kind.Field(i).Name
		if name == "_" || isProtobufBookkeeping(kind, name) {
			continue
		}
		readable := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem() // also if it is unexported
		if text := r.value(readable); text != "" {
			parts = append(parts, name+": "+text)
		}
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// isProtobufBookkeeping reports whether a field of a generated message depends on how it was encoded or decoded.
func isProtobufBookkeeping(message reflect.Type, field string) bool {
	switch field {
	case "XXX_sizecache", "XXX_NoUnkeyedLiteral", "XXX_lazyUnmarshalInfo", "XXX_raceDetectHookData":
		return true
	case "state", "sizeCache":
		first := message.Field(0).Type
		return first.Name() == "MessageState" && strings.HasPrefix(first.PkgPath(), "google.golang.org/protobuf/")
	}
	return false
}
