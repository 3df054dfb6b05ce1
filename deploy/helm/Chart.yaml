apiVersion: v2
name: kvorum
description: A Dynamo-style key-value store that speaks the Redis protocol
type: application
version: 0.1.0
appVersion: 0.1.0
