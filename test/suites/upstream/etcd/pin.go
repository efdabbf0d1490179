// Package pin imports etcd's tests, so that "go mod tidy" keeps the modules that they need.
package pin

import _ "go.etcd.io/etcd/tests/v3/common"
