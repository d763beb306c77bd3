// The theme's search engine treats - + : ~ ^ as operators, so a query such as "--backup-to" is a syntax error and finds
// nothing. Readers paste flags and error messages, so remove the operators from each query on its way to the worker.
const postToWorker = Worker.prototype.postMessage;
Worker.prototype.postMessage = function (message, ...rest) {
  if (typeof message?.data === "string") {
    message = { ...message, data: message.data.replace(/(^|[^\w])[-+]+|[:~^"]/g, "$1 ").trim() };
  }
  return postToWorker.call(this, message, ...rest);
};
