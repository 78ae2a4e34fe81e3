apiVersion: v2
name: fulmar
description: A message broker for RocketMQ's gRPC and classic clients, with replicated storage
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.27.0-0"
keywords: [messaging, queue, rocketmq, grpc]
maintainers: [{name: The Fulmar maintainers}]
icon: "data:image/svg+xml;base64,PHN2ZyB4bWxucz0iaHR0cDovL3d3dy53My5vcmcvMjAwMC9zdmciIHZpZXdCb3g9IjAgMCA2NCA2NCI+PHJlY3Qgd2lkdGg9IjY0IiBoZWlnaHQ9IjY0IiByeD0i\
  MTIiIGZpbGw9IiMxNjQyNWIiLz48cGF0aCBkPSJNNCAyNFEyMCAxOCAzMSAzMiA0MCAxNiA2MCAxOCA0NCAyNCAzNiAzOHEtMyA2LTggNFEyMCAyOCA0IDI0eiIgZmlsbD0iI2ZmZiIvPjxwYXRoIG\
  Q9Ik04IDU0cTgtNiAxNiAwdDE2IDAgMTYgMCIgZmlsbD0ibm9uZSIgc3Ryb2tlPSIjODFjM2Q3IiBzdHJva2Utd2lkdGg9IjQiLz48L3N2Zz4="
