/** fastify's router in the executable, which has no module cache to replace it in. */
const { createPlainRouter, mayGenerateCode } = require("../../src/transports/http/plain-router.ts");

module.exports = mayGenerateCode() ? require("../../node_modules/find-my-way/index.js") : createPlainRouter;
