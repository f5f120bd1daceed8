apiVersion: v2
name: leaderd
description: A leader election service with fencing tokens
type: application
version: 0.3.0
