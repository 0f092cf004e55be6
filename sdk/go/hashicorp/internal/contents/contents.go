// Package contents turns the states and responses of a state machine into texts that can be compared.
package contents

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Render returns one line that is equal for values with equal contents. encoding/json would leave out unexported
// fields, and fmt would print addresses. isWhole is false if the value has an unsafe.Pointer, which cannot be followed.
func Render(value any) (text string, isWhole bool) {
	r := renderer{isWhole: true}
	text = r.value(reflect.ValueOf(value))
	return text, r.isWhole
}

type renderer struct {
	path    []reference // from the root to the current value
	isWhole bool
}

// reference is a pointer, a map or a slice. A struct has the address of its first field.
type reference struct {
	address uintptr
	kind    reflect.Type
	length  int
}

func (r *renderer) value(value reflect.Value) string {
	kind := value.Kind()
	if !value.IsValid() || (kind == reflect.Pointer || kind == reflect.Interface) && value.IsNil() {
		return "nil"
	}
	if err, ok := value.Interface().(error); ok && kind != reflect.Interface {
		return fmt.Sprintf("error(%q)", err.Error()) // its fields may have a stack trace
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
	var parts []string
	switch kind {
	case reflect.Pointer, reflect.Interface:
		return r.value(value.Elem())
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

// structure returns "" for a lock or a cache.
func (r *renderer) structure(value reflect.Value) string {
	if !value.CanAddr() {
		copied := reflect.New(value.Type()).Elem()
		copied.Set(value)
		value = copied
	}
	switch known := value.Addr().Interface().(type) {
	case *time.Time:
		return known.UTC().Format(time.RFC3339Nano)
	case *sync.Mutex, *sync.RWMutex, *sync.Cond, *sync.WaitGroup, *sync.Once, *sync.Pool:
		return ""
	case *sync.Map:
		items := map[any]any{}
		known.Range(func(key, item any) bool { items[key] = item; return true })
		return r.value(reflect.ValueOf(items))
	case *atomic.Value:
		return r.value(reflect.ValueOf(known.Load()))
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
