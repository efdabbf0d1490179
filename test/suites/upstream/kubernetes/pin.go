// Package pin imports Kubernetes' storage, so that "go mod tidy" keeps the modules of its tests.
package pin

import _ "k8s.io/apiserver/pkg/storage/etcd3"
